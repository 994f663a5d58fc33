"""Translate the agent's `ContainerSpec` into the `LaunchSpec` that a supervisor reads."""

from agent.containerizer.host_features import Isolation
from agent.containerizer.interface import ContainerSpec
from agent.containerizer.runtime_dir import LaunchSpec
from protocol.model.capabilities import CAPABILITIES


def build_launch_spec(spec: ContainerSpec, chosen: Isolation, cpus: str) -> LaunchSpec:
    """Return the launch spec for this host's isolation. `cpus` lists the pinned CPUs."""
    requested, hierarchy = spec.isolation, chosen.hierarchy
    return LaunchSpec(
        container=spec.container,
        argv=list(spec.argv),
        environment=dict(spec.environment),
        sandbox=spec.sandbox,
        cpus_milli=spec.cpus_milli,
        memory_bytes=spec.memory_bytes,
        pids_max=spec.pids_max,
        user=spec.user,
        hostname=spec.hostname,
        has_namespaces=chosen.has_namespaces and not chosen.runtime.program,
        hierarchy=hierarchy.describe() if hierarchy else {},
        binds=tuple((each.directory, each.path, each.is_read_only) for each in spec.volumes),
        cpus_limit_milli=spec.cpus_limit_milli,
        memory_limit_bytes=spec.memory_limit_bytes,
        is_revocable=spec.is_revocable,
        output_bytes_max=spec.output_bytes_max,
        console=spec.console,
        files=spec.files,
        ports=spec.ports if hierarchy and hierarchy.port_groups else (),
        has_network=spec.network >= 0,
        layers=spec.layers,
        high_ids=spec.high_ids,
        changes=spec.changes,
        working_directory=spec.working_directory,
        is_filtered=chosen.is_filtered and not requested.is_unfiltered,
        capabilities=tuple(map(CAPABILITIES.index, requested.capabilities)),
        is_root_writable=requested.is_root_writable,
        paths=tuple((p.source, p.path or p.source, p.is_read_only) for p in requested.host_paths),
        devices=requested.devices,
        cpus=cpus,
        io=(requested.io_weight, requested.read_bytes_max, requested.write_bytes_max),
        huge_bytes=spec.huge_bytes,
        process_limits=tuple(
            (each.name, each.soft, each.hard) for each in requested.process_limits
        ),
        groups=spec.groups,
        hidden=spec.hidden,
        placed=spec.placed,
        private=spec.private,
        runtime=chosen.runtime.program,
        runtime_changes=chosen.runtime.changes,
    )
