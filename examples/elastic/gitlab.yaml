# Single-use GitLab runners. Run: envsubst < gitlab.yaml | quorate elastic create -
name: gitlab
kind: gitlab
home: /usr/local/bin
profiles:
  regular: {cpus: 1, mem: 1GiB}
scaling: {max_nodes: 20, starve_s: 0, idle_s: 30s}
settings:
  url: https://gitlab.example.com
  token: $GITLAB_TOKEN
  projects: [web-team/shop]
  labels:
    regular: [linux]
