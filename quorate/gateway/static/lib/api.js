// Calls the gateway. The session token is not a cookie, because browsers share cookies between ports.

import { current, encode } from "./router.js";

const TOKEN = "quorate.session";

export class ApiError extends Error {
  constructor(status, body) {
    super(body.message);
    this.status = status;
    this.body = body;
  }
}

/** Returns a route's JSON for the moment that the time control has selected. */
export async function get(route, query = {}) {
  return (await send("GET", route + encode({ ...query, at: current().query.at }))).json();
}

export async function post(route, body = {}) {
  return (await send("POST", route, body)).json();
}

/** Saves a route's response as a file. */
export async function download(route, query, name) {
  const response = await send("GET", route + encode(query));
  const url = URL.createObjectURL(await response.blob());
  Object.assign(document.createElement("a"), { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url));
}

export async function logIn(route, body) {
  localStorage.removeItem(TOKEN);
  localStorage.setItem(TOKEN, (await post(route, body)).token);
}

export async function logOut() {
  await post("logout").finally(() => localStorage.removeItem(TOKEN));
}

async function send(method, route, body) {
  const headers = { "content-type": "application/json", "quorate-console": "true" };
  const token = localStorage.getItem(TOKEN);
  if (token) headers.authorization = `Bearer ${token}`;
  let response;
  try {
    response = await fetch(`api/${route}`, { method, headers, body: body && JSON.stringify(body) });
  } catch {
    throw new ApiError(0, { message: "the gateway does not respond; check that its master is running" });
  }
  if (response.ok) return response;
  const fallback = { message: `the gateway responded with status ${response.status}` };
  throw new ApiError(response.status, await response.json().catch(() => fallback));
}
