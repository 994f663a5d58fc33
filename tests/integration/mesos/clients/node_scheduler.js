// A mesos-framework scheduler that runs two commands and prints the states of their tasks.
const { Scheduler, Mesos } = require("mesos-framework");

const [host, port] = process.argv[2].split(":");
const { CommandInfo } = Mesos.getMesos();
const scheduler = new Scheduler({
  masterUrl: host,
  port,
  restartStates: [],
  logging: { path: process.cwd(), level: "error" },
  tasks: {
    ports: {
      instances: 2,
      commandInfo: new CommandInfo(null, null, true, 'test -n "$PORT0"', null, null),
      resources: { cpus: 0.2, mem: 64, ports: 1, disk: 0 },
    },
  },
});

let ended = 0;
scheduler.on("update", ({ status }) => {
  console.log(status.state);
  if (!["TASK_STARTING", "TASK_RUNNING"].includes(status.state) && ++ended === 2) {
    scheduler.teardown();
  }
});
scheduler.on("sent_teardown", () => process.exit(0));
scheduler.on("error", (error) => {
  console.error(error);
  process.exit(1);
});
scheduler.on("ready", () => scheduler.subscribe());
