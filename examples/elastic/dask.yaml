# Dask, with workers only while tasks wait. `home` is a virtual environment that has `distributed`.
name: dask
kind: dask
home: /opt/dask
profiles:
  worker: {cpus: 1, mem: 512MiB}
scaling: {max_nodes: 8, idle_s: 1m}
