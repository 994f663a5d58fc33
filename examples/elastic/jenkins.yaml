# Single-use Jenkins agents. Run: envsubst < jenkins.yaml | quorate elastic create -
name: jenkins
kind: jenkins
profiles:
  regular: {cpus: 1, mem: 1GiB}
scaling: {max_nodes: 20, starve_s: 0, idle_s: 30s}
settings:
  url: https://jenkins.example.com
  user: admin
  token: $JENKINS_TOKEN
  labels:
    regular: [linux]
