/**
 * It stands in each page, so it holds on any host. `connect-src` names no host, because RPCs and nodes are known only at run time. The
 * editor and the terminal need inline styles.
 */
export const CONTENT_SECURITY_POLICY: string = [
  "default-src 'self'",
  "script-src 'self'",
  "style-src 'self' 'unsafe-inline'",
  "img-src 'self' data: blob:",
  "connect-src 'self' https: http: wss: ws:",
  "object-src 'none'",
  "base-uri 'none'",
  "form-action 'none'",
].join("; ");

/** For hosts that can send headers. */
export const SECURITY_HEADERS: Readonly<Record<string, string>> = {
  // The app frames `port.html`, which has a policy of its own.
  "Content-Security-Policy": "frame-ancestors 'self'",
  "X-Content-Type-Options": "nosniff",
  "Referrer-Policy": "no-referrer",
  "Permissions-Policy": "camera=(), microphone=(), geolocation=(), payment=()",
  "Cross-Origin-Opener-Policy": "same-origin-allow-popups",
};
