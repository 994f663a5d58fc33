// The masters, the state of their log and its latest events.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import * as format from "../lib/format.js";
import { isPast } from "../lib/router.js";
import { badge, card, empty, filters, heading, notice, search, stat, stats, table, time } from "../lib/widgets.js";

const measured = (cell) => (master) => (master.is_measured ? cell(master) : null);
const MASTER_COLUMNS = [
  ["Master", (master) => master.address],
  ["Role", (master) => badge(master.is_reachable ? master.role || "suspended" : "unreachable")],
  ["Member", (master) => master.member || null],
  ["Term", measured((master) => format.number(master.term)), "number"],
  ["Committed", measured((master) => format.number(master.committed)), "number"],
  ["Lag", (master) => master.lag?.toLocaleString("en-US"), "number"],
  ["fsync", measured((master) => `${format.number(master.fsync_ns / 1e6, 1)} ms`), "number"],
  ["Data", measured((master) => format.bytes(master.used_bytes)), "number"],
  ["Disk free", measured((master) => format.bytes(master.free_bytes)), "number"],
  ["Version", (master) => master.version || null],
];
const EVENT_COLUMNS = [
  ["Entry", (event) => format.number(event.index)],
  ["Time", (event) => time(event.stamp_ns)],
  ["Event", (event) => event.name],
  ["Fields", (event) => h("code", {}, event.fields), "wrap"],
];

export async function mastersPage({ search: text }) {
  const [log, events] = await Promise.all([
    get("masters"),
    get("events", { search: text }).then(
      (found) => table(EVENT_COLUMNS, found.events, "None of the latest entries has a matching event."),
      (error) => empty(format.sentence(error.message)),
    ),
  ]);
  const voters = log.masters.filter((master) => master.member === "voter");
  const reachable = voters.filter((master) => master.is_reachable).length;
  const spare = reachable - (Math.floor(voters.length / 2) + 1);
  return [
    heading("Masters and the log"),
    log.masters.map((master) => master.trouble && notice("bad", `${master.address}: ${master.trouble}`)),
    stats(
      stat("Leader", h("small", {}, log.leader || "None"), `Term ${format.number(log.term)}`),
      !isPast() && stat("Tolerated failures", spare < 0 ? "No quorum" : format.number(spare), `${reachable} of ${voters.length} voters are reachable`),
      stat("Log entry", format.number(log.index), ["Written ", time(log.stamp_ns)]),
      stat("Leadership changes", format.number(Math.max(0, log.leaderships - 1)), ["Latest election ", time(log.taken_over_ns)]),
    ),
    !isPast() && card("Masters", table(MASTER_COLUMNS, log.masters, "No master responds.")),
    card("Latest events", events, filters(search("Event or field"))),
  ];
}
