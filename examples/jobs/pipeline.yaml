# A nightly pipeline of four jobs. `count-lines` and `count-words` run in parallel after `extract`,
# and `report` runs after both. Each job has its own sandbox, so real jobs pass their results
# through a database or an object store.
#
#   quorate cron apply examples/jobs/pipeline.yaml
#   quorate cron run extract --wait
#   quorate cron graph
- name: extract
  schedule: 30 2 * * *
  scheduleTimeZone: Europe/Berlin
  epsilon: PT30M
  maxCompletionTime: 3600
  command: echo "extracting the data of $CHRONOS_JOB_RUN_TIME"
  mem: 32

- name: count-lines
  parents: [extract]
  command: seq 1000 | wc -l
  mem: 32

- name: count-words
  parents: [extract]
  command: seq -s ' ' 500 | wc -w
  retries: 5
  retryDelay: PT30S
  mem: 32

- name: report
  parents: [count-lines, count-words]
  command: echo "the report is ready"
  mem: 32
