"""Start a Hadoop daemon in a task, after checking the installation and the Java version.

The daemon's main class is started directly, because Hadoop's scripts read the installation's own
`etc/hadoop`, size the heap for a whole host and write outside the sandbox.
"""

from collections.abc import Mapping

from schedulers.elastic.adapters.adapter import Program
from schedulers.elastic.adapters.yarn.configuration import (
    DAEMON_LOGGING,
    SITE_FILES,
    Properties,
    render_site,
)
from schedulers.elastic.adapters.yarn.settings import YarnSettings
from schedulers.elastic.sizes import Size

HEAP_FRACTION = 0.5  # The rest is for classes, compiled code, threads and network buffers.

# The first argument is the installation, and the others are Java's.
SCRIPT = r"""
fail() { echo "$*" >&2; exit 1; }
home=${1:-$HADOOP_HOME}
shift
if [ -z "$home" ]; then
  hadoop=$(command -v hadoop) ||
    fail "Hadoop is not on the PATH of $HOST. Set \`home\` in the definition to its directory."
  home=$(dirname "$(readlink -f "$hadoop")")/..
fi
for jar in "$home"/share/hadoop/yarn/hadoop-yarn-server-nodemanager-[0-9]*.jar; do :; done
[ -f "$jar" ] || fail "Hadoop is not installed in $home on $HOST." \
  "Set \`home\` in the definition to the directory that contains share/hadoop/yarn."
version=${jar##*-nodemanager-}
version=${version%.jar}
case $version in
  [0-2].* | 3.[0-2].*)
    fail "Hadoop $version in $home cannot resize NodeManagers. Install Hadoop 3.3 or later." ;;
  3.3.*) oldest=8 newest=11 ;;
  3.4.*) oldest=8 newest=21 ;;
  *) oldest=17 newest=25 ;;
esac

remedy="Set JAVA_HOME in the definition's \`environment\`."
java=$(command -v "${JAVA_HOME:+$JAVA_HOME/bin/}java") ||
  fail "Java is not installed ${JAVA_HOME:+in $JAVA_HOME }on $HOST. $remedy"
java=$(readlink -f "$java")
release=$("$java" -version 2>&1 | sed -n 's/.* version "\(1\.\)\{0,1\}\([0-9][0-9]*\).*/\2/p')
[ -n "$release" ] || fail "$java on $HOST does not report its version. $remedy"
[ "$release" -ge $oldest ] && [ "$release" -le $newest ] ||
  fail "Hadoop $version needs Java $oldest to $newest, but $java on $HOST is Java $release. $remedy"
[ "$release" -le 8 ] || set -- --add-opens=java.base/java.lang=ALL-UNNAMED "$@"

set -e
home=$(cd "$home" && pwd)
export JAVA_HOME="${java%/bin/java}" HADOOP_HOME="$home" HADOOP_COMMON_HOME="$home" \
  HADOOP_HDFS_HOME="$home" HADOOP_YARN_HOME="$home" HADOOP_MAPRED_HOME="$home" \
  HADOOP_CONF_DIR="$QUORATE_SANDBOX/hadoop-conf"
mkdir -p "$HADOOP_CONF_DIR"
for name in $HADOOP_SITE_FILES; do printf %s "$HADOOP_SITE" > "$HADOOP_CONF_DIR/$name"; done
printf %s "$HADOOP_LOGGING" > "$HADOOP_CONF_DIR/log4j.properties"
export CLASSPATH="$HADOOP_CONF_DIR"
for part in common hdfs mapreduce yarn; do
  CLASSPATH="$CLASSPATH:$home/share/hadoop/$part/lib/*:$home/share/hadoop/$part/*"
done
CLASSPATH="$CLASSPATH:$home/share/hadoop/yarn/timelineservice/*"
CLASSPATH="$CLASSPATH${HADOOP_CLASSPATH:+:$HADOOP_CLASSPATH}"
exec "$java" "-Dquorate.sandbox=$QUORATE_SANDBOX" "-Dhadoop.home.dir=$home" \
  "-Djava.library.path=$home/lib/native" -Djava.util.logging.config.file=/dev/null "$@"
"""


def daemon_program(
    main_class: str,
    home: str,
    settings: YarnSettings,
    size: Size,
    properties: Properties,
    ports: tuple[str, ...],
    fixed_ports: Mapping[str, int] | None = None,
) -> Program:
    """Return the program of a daemon. It is ready once its first port accepts connections."""
    java = (f"-Xmx{int(size.mem_mib * HEAP_FRACTION)}m", *settings.java_options, main_class)
    environment = {
        "HADOOP_SITE": render_site(properties),
        "HADOOP_SITE_FILES": " ".join([*SITE_FILES, "capacity-scheduler.xml"]),
        "HADOOP_LOGGING": DAEMON_LOGGING,
        "MALLOC_ARENA_MAX": "4",  # Hadoop's scripts set this to bound glibc's memory per thread.
    }
    command = ("sh", "-c", SCRIPT, "hadoop", home, *java)
    return Program(command, size, environment, ports, fixed_ports or {}, ready_port=ports[0])
