const LOOPBACK_HOST = /^((.+\.)?localhost|127(\.\d+){3}|\[::1\])$/;

/** Tells whether an origin is a page served from loopback, or a browser extension such as a wallet. Any site can send `null`. */
export function isLocalOrigin(origin: string): boolean {
  const url = URL.parse(origin);
  return url !== null && (url.protocol.endsWith("-extension:") || LOOPBACK_HOST.test(url.hostname));
}
