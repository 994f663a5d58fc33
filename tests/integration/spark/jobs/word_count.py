"""Count the words of `words.txt` with a function from `--py-files`, and exit with status 3."""

import sys
from operator import add

from pyspark import SparkContext
from splitter import split

context = SparkContext(appName="word count")
with open("words.txt") as file:
    lines = context.parallelize(file.readlines(), 2)
print(sorted(lines.flatMap(split).reduceByKey(add).collect()), sys.argv[1:], flush=True)
context.stop()
sys.exit(3)
