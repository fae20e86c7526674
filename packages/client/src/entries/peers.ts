export type { PeerConnections } from "../transport/connections.ts";
export { type OwnerConsole, openOwnerConsole } from "../transport/owner-console.ts";
