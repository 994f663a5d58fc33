"""Look up the earlier versions of services and groups."""

from msgspec.structs import replace

from schedulers.services.catalog import Catalog
from schedulers.services.definitions import ids
from schedulers.services.errors import Invalid, Missing
from schedulers.services.records import Service, seconds_of, timestamp


def versions_of(catalog: Catalog, service_id: str) -> list[Service]:
    """Return the stored versions of a service since its creation, newest first."""
    current = catalog.services[service_id]
    earlier = (each for each in catalog.history.versions(service_id) if each >= current.created)
    stored = (_earlier(catalog, service_id, each) for each in earlier)
    return [current, *reversed([each for each in stored if each is not None])]


def find_version(catalog: Catalog, service_id: str, version: str) -> Service:
    """Return one version of a service. Raises: Missing."""
    version = canonical_version(version)
    current = catalog.services[service_id]
    found = current if current.version == version else _earlier(catalog, service_id, version)
    if found is None or found.created != current.created:
        raise Missing(f"{service_id} has no version {version}")
    return found


def group_versions(catalog: Catalog, group_id: str) -> list[str]:
    """Return the versions at which a group's members changed, newest first."""
    versions = {catalog.groups[group_id].version}
    for service_id in _past_members(catalog, group_id):
        versions.update(catalog.history.versions(service_id))
        if service := catalog.services.get(service_id):
            versions.add(service.version)
    return sorted(versions, reverse=True)


def group_at(catalog: Catalog, group_id: str, version: str) -> dict[str, Service | None]:
    """Return each present or past member of a group as it was at a version. Raises: Missing."""
    version = canonical_version(version)
    if version not in group_versions(catalog, group_id):
        raise Missing(f"the group {group_id} has no version {version}")
    members: dict[str, Service | None] = {}
    for service_id in _past_members(catalog, group_id):
        current, history = catalog.services.get(service_id), catalog.history
        versions = history.versions(service_id)
        if current is not None and current.version <= version:
            members[service_id] = current
        elif earlier := [each for each in versions if each <= version]:
            members[service_id] = _earlier(catalog, service_id, earlier[-1])
            later = versions[len(earlier) :]
            following = history.get(service_id, later[0]) if later else current
            if following is not None and earlier[-1] < following.configured <= version:
                raise _trimmed(service_id, version)
        else:
            oldest = history.get(service_id, versions[0]) if versions else current
            if oldest is None or oldest.created <= version:
                raise _trimmed(service_id, version)
            members[service_id] = None
    return members


def canonical_version(text: str) -> str:
    """Return a version with three decimals, since clients format it with six or none."""
    try:
        return timestamp(seconds_of(text))
    except (ValueError, OverflowError, OSError):
        raise Invalid("/version", "expected a time such as 2024-05-01T12:00:00.000Z") from None


def _earlier(catalog: Catalog, service_id: str, version: str) -> Service | None:
    """Return a replaced version. It names its role if deploying it would give it another one."""
    found, current = catalog.history.get(service_id, version), catalog.services.get(service_id)
    roles = catalog.roles
    inherited = roles.inherited(current.definition if current else None)
    if found is None or (role := catalog.role_of(found)) == inherited:
        return found
    app, pod = found.app, found.pod
    return replace(found, app=app and replace(app, role=role), pod=pod and replace(pod, role=role))


def _trimmed(service_id: str, version: str) -> Missing:
    return Missing(f"the definition of {service_id} at {version} is no longer stored")


def _past_members(catalog: Catalog, group_id: str) -> list[str]:
    present = [each for each in catalog.below(group_id) if each in catalog.services]
    return present + [each for each in catalog.history.deleted() if group_id in ids.ancestors(each)]
