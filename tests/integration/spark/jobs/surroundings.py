"""Print a variable and an uploaded file, as the driver and an executor see them."""

import os
from pathlib import Path

from pyspark import SparkContext


def look(_=None):
    return f"{os.environ['COLOR']} {Path(os.environ['QUORATE_SANDBOX'], 'note').read_text()}"


with SparkContext() as context:
    print(f"driver: {look()}; executor: {context.parallelize([0], 1).map(look).first()}")
