"""The manifest format: one `subject: item item ...` line for each subject."""


def write_manifest(path, subjects):
    lines = (" ".join([f"{subject}:", *items]) for subject, items in sorted(subjects.items()))
    path.write_text("".join(f"{line}\n" for line in lines))


def read_manifest(path):
    lines = (f"{line} ".partition(": ") for line in path.read_text().splitlines())
    return {subject: items.split() for subject, _, items in lines}


def find_missing(recorded, current):
    """Return each recorded subject or item that `current` lacks."""
    missing = []
    for subject, items in recorded.items():
        if subject in current:
            missing += [f"{subject}: {item}" for item in items if item not in current[subject]]
        else:
            missing.append(subject)
    return missing
