# Definitions with the fields that no example uses. `record_digests.py` records them too.
services:
  - id: /pod
    scaling: {instances: 2}
    environment: {MODE: test}
    labels: {team: search}
    volumes: [{name: shared}]
    scheduling:
      placement: {constraints: [{fieldName: hostname, operator: UNIQUE}]}
    containers:
      - name: server
        resources: {cpus: 0.1, mem: 32}
        exec: {command: {shell: serve}}
        endpoints: [{name: http, hostPort: 0}]
        healthCheck: {http: {endpoint: http, path: /ping}}
        volumeMounts: [{name: shared, mountPath: shared}]
      - name: sidecar
        resources: {cpus: 0.1, mem: 32}
        exec: {command: {argv: [watch, shared]}}
        lifecycle: {killGracePeriodSeconds: 5}
  - id: /pod-with-volume
    volumes: [{name: data, persistent: {size: 16}}]
    containers:
      - name: store
        resources: {cpus: 0.1, mem: 32}
        exec: {command: {shell: store}}
        volumeMounts: [{name: data, mountPath: data}]
  - id: /shop/frontend
    args: [serve, --quiet]
    user: www-data
    disk: 64
    env: {MODE: test}
    labels: {team: search, QUORATE_CANARIES: "1"}
    fetch: [{uri: "https://example.com/site.tar.gz"}]
    constraints: [[rack, GROUP_BY], [rack, LIKE, "r.*"], [hostname, MAX_PER, "2"]]
    networks: [{mode: container/bridge}]
    container:
      docker: {image: "nginx:1.27"}
      portMappings: [{containerPort: 80, name: http, servicePort: 10081}]
      volumes: [{containerPath: /certificates, hostPath: /etc/ssl, mode: RO}]
    healthChecks: [{protocol: TCP}]
    backoffSeconds: 2
    unreachableStrategy: {inactiveAfterSeconds: 30, expungeAfterSeconds: 60}
  - {id: /minimal, cmd: serve}
cron:
  - name: in-image
    schedule: R/2100-01-01T00:00:00Z/P1D
    command: convert
    arguments: [--all]
    disk: 64
    runAsUser: www-data
    lostAfter: PT1M
    environmentVariables: [{name: MODE, value: test}]
    fetch: [{uri: "https://example.com/data.tar.gz", extract: true}]
    constraints: [[rack, LIKE, "r.*"]]
    container:
      image: "debian:12"
      network: BRIDGE
      volumes: [{containerPath: /certificates, hostPath: /etc/ssl, mode: RO}]
batch:
  - command: train
    image: "debian:12"
    user: www-data
    disk: 64
    gpus: 1
    uris: ["https://example.com/data.tar.gz"]
    constraints: [rack=r1]
