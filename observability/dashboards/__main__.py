"""Print the cluster dashboard in a form that needs neither recording rules nor a cluster label."""

import json
import sys

from observability.dashboards.cluster import cluster_dashboard

sys.stdout.write(json.dumps(cluster_dashboard(), indent=2) + "\n")
