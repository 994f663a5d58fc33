"""`write SERVERS FILE` stores numbers and logs each acknowledged one. `read SERVERS` lists them."""

import itertools
import sys
import time

from cassandra import ConsistencyLevel, DriverException
from cassandra.cluster import Cluster, NoHostAvailable
from cassandra.policies import ConstantReconnectionPolicy
from cassandra.query import SimpleStatement

SCHEMA = (
    "CREATE KEYSPACE test WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    "CREATE TABLE test.numbers (number int PRIMARY KEY)",
)


def connect(servers):
    points = [(host, int(port)) for host, port in (each.split(":") for each in servers.split(","))]
    cluster = Cluster(
        points,
        protocol_version=4,
        connect_timeout=60,
        control_connection_timeout=60,
        reconnection_policy=ConstantReconnectionPolicy(1, None),
    )
    session = cluster.connect()
    session.default_timeout = 120
    return session


def create(servers):
    session = connect(servers)
    for statement in SCHEMA:
        session.execute(statement)


def write(servers, path):
    session = connect(servers)
    text = "INSERT INTO test.numbers (number) VALUES (%s)"
    insert = SimpleStatement(text, consistency_level=ConsistencyLevel.QUORUM)
    with open(path, "a", buffering=1) as acknowledged:
        for number in itertools.count():
            try:
                session.execute(insert, [number])
            except (DriverException, NoHostAvailable) as error:
                print(number, repr(error), file=sys.stderr, flush=True)
            else:
                print(number, file=acknowledged)
            time.sleep(0.05)


def read(servers):
    text = "SELECT number FROM test.numbers"
    select = SimpleStatement(text, consistency_level=ConsistencyLevel.QUORUM, fetch_size=200)
    print(*(row.number for row in connect(servers).execute(select)))


if __name__ == "__main__":
    {"create": create, "write": write, "read": read}[sys.argv[1]](*sys.argv[2:])
