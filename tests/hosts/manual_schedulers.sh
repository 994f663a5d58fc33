# Run the schedulers of a release that lacks `quorate scheduler`, with one unit for each.
quorate user add scheduler --out scheduler.credentials
quorate acl grant scheduler developer,reserve,volume,check --os-user '*'
for host in $hosts; do
    ssh root@$host "install -o quorate -m 600 /dev/stdin /etc/quorate/scheduler.credentials" < scheduler.credentials
    for each in service:8080 cron:4400 batch:12321; do
        ssh root@$host "cat > /etc/systemd/system/quorate-${each%:*}.service" <<END
[Unit]
Wants=network-online.target
After=network-online.target quorate-master.service
StartLimitIntervalSec=0

[Service]
User=quorate
ExecStart=/opt/quorate/bin/quorate ${each%:*} serve --listen 0.0.0.0:${each#*:} --advertise $host \\
    --masters $masters --credentials /etc/quorate/scheduler.credentials --require-tls --role web
Restart=always
RestartSec=2

[Install]
WantedBy=multi-user.target
END
    done
    ssh root@$host "systemctl enable --now quorate-service quorate-cron quorate-batch"
done
