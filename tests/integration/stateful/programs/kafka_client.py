"""`write SERVERS FILE` stores numbers and logs each acknowledged one. `read SERVERS` lists them."""

import itertools
import sys
import time

from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.errors import KafkaError

TOPIC, PARTITIONS = "numbers", 3


def write(servers, path):
    producer = KafkaProducer(bootstrap_servers=servers, acks="all", metadata_max_age_ms=5000)
    with open(path, "a", buffering=1) as acknowledged:
        for number in itertools.count():
            try:
                producer.send(TOPIC, b"%d" % number, partition=number % PARTITIONS).get(30)
            except KafkaError as error:
                print(number, repr(error), file=sys.stderr, flush=True)
            else:
                print(number, file=acknowledged)
            time.sleep(0.05)


def read(servers):
    consumer = KafkaConsumer(bootstrap_servers=servers, consumer_timeout_ms=120_000)
    partitions = [TopicPartition(TOPIC, each) for each in range(PARTITIONS)]
    consumer.assign(partitions)
    consumer.seek_to_beginning()
    ends = consumer.end_offsets(partitions)
    unread = sum(ends.values())  # The topic has no transactions, so its offsets have no gaps.
    for record in itertools.islice(consumer, unread):
        print(record.value.decode())


if __name__ == "__main__":
    {"write": write, "read": read}[sys.argv[1]](*sys.argv[2:])
