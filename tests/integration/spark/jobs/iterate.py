"""Fit a slope to cached points by gradient descent.

With a path as its argument, the job pauses halfway until that file exists.
"""

import os
import sys
import time

from pyspark import SparkContext

context = SparkContext(appName="iterate")
points = context.parallelize(range(1, 1001), 4).map(lambda x: (x / 1000, 3 * x / 1000)).cache()
slope = 0.0
for step in range(4):
    if step == 2 and sys.argv[1:]:
        print("halfway", flush=True)
        while not os.path.exists(sys.argv[1]):
            time.sleep(0.1)
    slope -= 3 * points.map(lambda point, s=slope: (s * point[0] - point[1]) * point[0]).mean()
print(f"slope {slope:.3f}", flush=True)
context.stop()
