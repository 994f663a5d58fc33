"""Copy an application and its local files to the task that runs its driver."""

import asyncio
import glob
import os
from dataclasses import replace
from pathlib import Path
from urllib.parse import unquote, urlsplit

import msgspec

from schedulers.spark.arguments import FILE_OPTIONS, Submission
from schedulers.spark.errors import SparkError
from schedulers.spark.messages import encode_line

FILE_LISTS = ("spark.jars", "spark.files", "spark.submit.pyFiles", "spark.archives")
NO_APPLICATION_FILE = "spark-internal"
CHUNK_BYTES = 1 << 20


class Manifest(msgspec.Struct, frozen=True):
    """Precedes the contents of the files, which follow in the order of `sizes`."""

    submission: Submission
    sizes: dict[str, int]


class Upload:
    """A submission whose local files are named as they will be in the driver's directory."""

    def __init__(self, submission: Submission) -> None:
        """Raises: SparkError if a local file is missing."""
        self.files: dict[str, Path] = {}
        settings = submission.settings
        for key in FILE_LISTS:
            if entries := [each.strip() for each in settings.get(key, "").split(",") if each]:
                settings[key] = ",".join(name for each in entries for name in self._add(each))
        application = submission.application
        if application != NO_APPLICATION_FILE:
            application = self._add(application)[0]
        options = tuple(each for each in submission.options if each[0] not in FILE_OPTIONS)
        self.submission = replace(
            submission, options=options, defaults={}, overrides=settings, application=application
        )

    def _add(self, entry: str) -> list[str]:
        """Add the files that a path, pattern or `file:` URL names. Return their new names."""
        location, mark, alias = entry.partition("#")
        if location.startswith("file:"):
            location = unquote(urlsplit(location).path)
        elif ":" in location.partition("/")[0]:
            return [entry]  # Spark fetches other URLs itself.
        matches = [location] if os.path.exists(location) else sorted(glob.glob(location))
        paths = [Path(each).absolute() for each in matches]
        if not paths or not all(path.is_file() and os.access(path, os.R_OK) for path in paths):
            raise SparkError(
                f"{location} is not a readable file on this host; name a file on the agents as "
                "local:/PATH"
            )
        for path in paths:
            if not self.files.setdefault(path.name, path).samefile(path):
                raise SparkError(f"{path} and {self.files[path.name]} have one name; rename one")
        return [f"./{path.name}{mark}{alias}" for path in paths]

    async def send(self, writer: asyncio.StreamWriter) -> None:
        """Raises: OSError, SparkError."""
        sizes = {name: path.stat().st_size for name, path in self.files.items()}
        writer.write(encode_line(Manifest(self.submission, sizes)))
        for name, path in self.files.items():
            with path.open("rb") as file:
                for offset in range(0, sizes[name], CHUNK_BYTES):
                    length = min(CHUNK_BYTES, sizes[name] - offset)
                    if len(chunk := file.read(length)) < length:
                        raise SparkError(f"{path} changed during its upload; submit it again")
                    writer.write(chunk)
                    await writer.drain()


async def receive_upload(reader: asyncio.StreamReader, directory: Path) -> Submission:
    """Store the files in the directory. Raises: OSError, EOFError."""
    manifest = msgspec.json.decode(await reader.readuntil(), type=Manifest)
    for name, size in manifest.sizes.items():
        with (directory / Path(name).name).open("wb") as file:
            for offset in range(0, size, CHUNK_BYTES):
                file.write(await reader.readexactly(min(CHUNK_BYTES, size - offset)))
    return manifest.submission
