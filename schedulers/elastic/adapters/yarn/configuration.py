"""The Hadoop properties of the daemons and the clients, and the files that hold them."""

from collections.abc import Mapping
from xml.sax.saxutils import escape

from schedulers.elastic.adapters.adapter import Endpoint, Node
from schedulers.elastic.adapters.yarn.settings import MINIMUM_DEFAULTS, YarnSettings
from schedulers.elastic.sizes import Size

Properties = Mapping[str, str | int | float | bool]

# Hadoop reads each property from one of these files, so all of them get the same content.
SITE_FILES = ("core-site.xml", "hdfs-site.xml", "yarn-site.xml", "mapred-site.xml")
ADDRESS_PROPERTIES = {
    "client": "yarn.resourcemanager.address",
    "scheduler": "yarn.resourcemanager.scheduler.address",
    "tracker": "yarn.resourcemanager.resource-tracker.address",
    "admin": "yarn.resourcemanager.admin.address",
    "web": "yarn.resourcemanager.webapp.address",
}
# A daemon logs to its standard output. Errors also go to standard error, one line for each, so that
# the last line there names the cause of a failed start.
DAEMON_LOGGING = """\
log4j.rootLogger=INFO,all,errors
# The control plane polls every second, and each request would be logged twice.
log4j.logger.http.requests=WARN
log4j.logger.org.apache.hadoop.yarn.server.resourcemanager.RMAuditLogger=WARN
log4j.appender.all=org.apache.log4j.ConsoleAppender
log4j.appender.all.layout=org.apache.log4j.PatternLayout
log4j.appender.all.layout.ConversionPattern=%d %p %c{1}: %m%n
log4j.appender.errors=org.apache.log4j.ConsoleAppender
log4j.appender.errors.target=System.err
log4j.appender.errors.threshold=ERROR
log4j.appender.errors.layout=org.apache.log4j.EnhancedPatternLayout
log4j.appender.errors.layout.ConversionPattern=%n%d %p %c{1}: %m %throwable{1}
"""
CLIENT_LOGGING = """\
log4j.rootLogger=INFO,console
log4j.appender.console=org.apache.log4j.ConsoleAppender
log4j.appender.console.target=System.err
log4j.appender.console.layout=org.apache.log4j.PatternLayout
log4j.appender.console.layout.ConversionPattern=%d %p %c{1}: %m%n
"""

RESOURCE_MANAGER_DEFAULTS: Properties = {
    "yarn.scheduler.capacity.root.queues": "default",
    "yarn.scheduler.capacity.root.default.capacity": 100,
    # The default calculator ignores CPUs, so containers would not stay within a node's CPUs.
    "yarn.scheduler.capacity.resource-calculator": (
        "org.apache.hadoop.yarn.util.resource.DominantResourceCalculator"
    ),
    # With Hadoop's 10 percent, a cluster that is as small as its work runs one job at a time.
    "yarn.scheduler.capacity.maximum-am-resource-percent": 0.5,
    # Without this, the scheduler waits for heartbeats of racks that a small cluster does not have.
    "yarn.scheduler.capacity.node-locality-delay": 0,
    # After this time YARN lowers the maximum container size to its largest current node. It would
    # then refuse jobs that fit as soon as a node has grown, so the time is set to 100 years.
    "yarn.resourcemanager.work-preserving-recovery.scheduling-wait-ms": 100 * 365 * 86_400_000,
    # The containers of a killed NodeManager end with it. Hadoop would wait ten minutes for them.
    "yarn.nm.liveness-monitor.expiry-interval-ms": 60_000,
    "yarn.resourcemanager.node-removal-untracked.timeout-ms": 60_000,
    "yarn.resourcemanager.enable-node-untracked-without-include-path": True,
}
NODE_MANAGER_DEFAULTS: Properties = {
    "yarn.nodemanager.aux-services": "mapreduce_shuffle",
    "yarn.nodemanager.vmem-check-enabled": False,  # A JVM reserves far more than it uses.
    # The agent manages the disk that the sandbox is on.
    "yarn.nodemanager.disk-health-checker.max-disk-utilization-per-disk-percentage": 100,
    "yarn.nodemanager.env-whitelist": (
        "JAVA_HOME,HADOOP_HOME,HADOOP_COMMON_HOME,HADOOP_HDFS_HOME,HADOOP_YARN_HOME,"
        "HADOOP_MAPRED_HOME,HADOOP_CONF_DIR,PATH,LANG,TZ"
    ),
}


def resource_manager_properties(settings: YarnSettings, max_capacity: Size) -> Properties:
    """Return the properties of a ResourceManager whose nodes can grow to `max_capacity`."""
    mem_mib, vcores = _at_least_one_container(settings, max_capacity)
    sizes = {
        **MINIMUM_DEFAULTS,
        "yarn.scheduler.maximum-allocation-mb": mem_mib,
        "yarn.scheduler.maximum-allocation-vcores": vcores,
    }
    addresses = {name: _own_address(port) for port, name in ADDRESS_PROPERTIES.items()}
    return {**RESOURCE_MANAGER_DEFAULTS, **sizes, **_shared(settings), **addresses}


def node_manager_properties(settings: YarnSettings, head: Endpoint, node: Node) -> Properties:
    """Return the properties of a NodeManager. Its containers read them too."""
    # YARN refuses to register a smaller node. The control plane lowers the capacity afterwards.
    mem_mib, vcores = _at_least_one_container(settings, node.capacity)
    return {
        **NODE_MANAGER_DEFAULTS,
        "yarn.nodemanager.local-dirs": "${quorate.sandbox}/local",
        "yarn.nodemanager.log-dirs": "${quorate.sandbox}/containers",
        **_shared(settings),
        **_head_addresses(head),
        "yarn.nodemanager.address": _own_address("rpc"),
        "yarn.nodemanager.localizer.address": _own_address("localizer"),
        "yarn.nodemanager.webapp.address": _own_address("web"),
        "mapreduce.shuffle.port": "${env.PORT_SHUFFLE:-0}",
        "yarn.nodemanager.resource.memory-mb": mem_mib,
        "yarn.nodemanager.resource.cpu-vcores": vcores,
    }


def job_history_properties(settings: YarnSettings, head: Endpoint | None) -> Properties:
    """Return the properties of MapReduce's history server."""
    return {
        **_shared(settings),
        **(_head_addresses(head) if head else {}),
        "mapreduce.jobhistory.address": _own_address("rpc"),
        "mapreduce.jobhistory.admin.address": _own_address("admin"),
        "mapreduce.jobhistory.webapp.address": _own_address("web"),
    }


def client_files(settings: YarnSettings, head: Endpoint) -> dict[str, str]:
    """Return the files of a client's `HADOOP_CONF_DIR`."""
    properties = {
        "mapreduce.framework.name": "yarn",
        # With an empty address, a client asks the ResourceManager for a finished job's result
        # instead of failing to reach a history server. The ApplicationMaster reads the same value
        # and needs a host name in order to save the job's history. Only containers have NM_HOST.
        "mapreduce.jobhistory.address": "${env.HADOOP_JOB_HISTORY_ADDRESS:-${env.NM_HOST:-}}",
        **_shared(settings),
        **_head_addresses(head),
    }
    files = dict.fromkeys(SITE_FILES, render_site(properties))
    return files | {"log4j.properties": CLIENT_LOGGING}


def render_site(properties: Properties) -> str:
    """Return the properties as a Hadoop configuration file."""
    lines = ['<?xml version="1.0" encoding="UTF-8"?>', "<configuration>"]
    for name, value in properties.items():
        text = str(value).lower() if isinstance(value, bool) else escape(str(value))
        lines.append(f"  <property><name>{escape(name)}</name><value>{text}</value></property>")
    return "\n".join([*lines, "</configuration>", ""])


def _at_least_one_container(settings: YarnSettings, size: Size) -> tuple[int, int]:
    """Return the size in MiB and virtual cores, raised to those of the smallest container."""
    mem_mib, vcores = (int(settings.properties.get(*each)) for each in MINIMUM_DEFAULTS.items())
    return max(mem_mib, size.mem_mib), max(vcores, settings.vcores(size))


def _shared(settings: YarnSettings) -> Properties:
    filesystem = {"fs.defaultFS": settings.filesystem} if settings.filesystem else {}
    return {**filesystem, **settings.properties}


def _head_addresses(head: Endpoint) -> Properties:
    return {name: f"{head.host}:{head.ports[port]}" for port, name in ADDRESS_PROPERTIES.items()}


def _own_address(port: str) -> str:
    """Return an address that Hadoop completes from the task's environment."""
    return f"${{env.HOST:-0.0.0.0}}:${{env.PORT_{port.upper()}:-0}}"
