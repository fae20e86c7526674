export { createNodeLinks } from "../connections.ts";
export { type ForwardState, forwardPort } from "../forward.ts";
export { connectSsh, type SshStreams } from "../ssh-connection.ts";
