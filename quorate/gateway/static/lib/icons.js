// Line icons on a grid of 24 by 24.

import { svg } from "./dom.js";

const PATHS = {
  overview: "M4 17a8.5 8.5 0 1 1 16 0zM12 14l4-5",
  topology: "M4 4h6v6H4zM14 4h6v6h-6zM4 14h6v6H4zM14 14h6v6h-6z",
  agents: "M4 4h16v6H4zM4 14h16v6H4zM7.5 7h1M7.5 17h1",
  roles: "M12 3.5a8.5 8.5 0 1 0 8.5 8.5H12zM15.5 4.5a8 8 0 0 1 4 4h-4z",
  frameworks: "M12 4l8 4-8 4-8-4zM4 12l8 4 8-4M4 16l8 4 8-4",
  services: "M12 3l8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9",
  workloads: "M4 6h2M9 6h11M4 12h2M9 12h11M4 18h2M9 18h11",
  jobs: "M3 9.5h5v5H3zM16 4h5v5h-5zM16 15h5v5h-5zM8 12h4M16 6.5h-4v11h4",
  tasks: "M9 6h11M9 12h11M9 18h11M4 6h1M4 12h1M4 18h1",
  reservations: "M4 6h16v14H4zM4 11h16M8 3v5M16 3v5",
  masters: "M10 4h4v4h-4zM3 16h4v4H3zM17 16h4v4h-4zM10.5 8L6 16M13.5 8l4.5 8M7 18h10",
  capacity: "M4 4v16h16M8 15l4-5 3 3 5-7",
  theme: "M20 14a8 8 0 1 1-10-10 6.5 6.5 0 0 0 10 10z",
};

export function icon(name) {
  return svg("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: PATHS[name] }));
}
