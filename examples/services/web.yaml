# Three nginx servers. It needs nginx on the agents (Debian package nginx).
#
#   quorate service apply examples/services/web.yaml
#   quorate service discover --haproxy-config haproxy.cfg --once
#   haproxy -f haproxy.cfg & curl http://127.0.0.1:10080/
#
# Change GREETING and apply the file again for a rolling update.
id: /web
instances: 3
cpus: 0.1
mem: 32
env:
  GREETING: hello from version 1
cmd: |
  echo "$GREETING" > index.html
  cat > nginx.conf <<END
  daemon off;
  master_process off;
  pid nginx.pid;
  events {}
  http {
    access_log /dev/stdout;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    server { listen $PORT_HTTP; root .; }
  }
  END
  PATH=$PATH:/usr/sbin exec nginx -p "$PWD/" -c nginx.conf -e stderr
portDefinitions:
  - {name: http, port: 10080}
readinessChecks:
  - {portName: http, path: /, intervalSeconds: 1}
healthChecks:
  - {protocol: HTTP, path: /, intervalSeconds: 1, gracePeriodSeconds: 60, maxConsecutiveFailures: 10}
upgradeStrategy:
  minimumHealthCapacity: 1
  maximumOverCapacity: 0.34
