# Submit these jobs with `quorate batch submit --file examples/batch/sweep.yaml --wait`.
jobs:
  - name: squares
    command: echo $((BATCH_INDEX * BATCH_INDEX))
    array: 1-6
    maxParallel: 3
    cpus: 0.1
    mem: 32MiB
    retries: 2
    maxRuntimeSeconds: 5m
  - name: greeting
    command: [printenv, GREETING]
    env:
      GREETING: hello
    priority: 80
    cpus: 0.1
    mem: 32MiB
