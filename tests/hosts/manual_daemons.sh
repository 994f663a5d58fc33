# Install the daemons of a release whose `quorate init` writes no install.sh.
for host in $hosts; do
    ssh root@$host "useradd --system --user-group --shell /usr/sbin/nologin quorate; mkdir -p /etc/quorate"
    scp -rp cluster/master-$host root@$host:/etc/quorate/master
    scp -rp cluster/agent root@$host:/etc/quorate/agent
    ssh root@$host "cp /etc/quorate/*/*.service /etc/systemd/system/ && chown -R quorate: /etc/quorate/master"
    ssh root@$host "/opt/quorate/bin/quorate config check /etc/quorate/*/*.toml"
    ssh root@$host "systemctl enable --now quorate-master quorate-agent"
done
for host in $hosts; do
    ssh root@$host "curl -fs --retry 120 --retry-delay 1 --retry-all-errors http://127.0.0.1:9710/ready"
done
