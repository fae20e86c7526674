/**
 * The policy is embedded in every page, so it applies on any web host. `connect-src` allows all hosts, because RPCs and
 * nodes are known only at run time. The editor and the terminal need inline styles.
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

/** Additional HTTP response headers, for web hosts that can be configured to send them. */
export const SECURITY_HEADERS: Readonly<Record<string, string>> = {
  // Allow `'self'` because the app embeds `port.html`, which has its own policy, in an iframe.
  "Content-Security-Policy": "frame-ancestors 'self'",
  "X-Content-Type-Options": "nosniff",
  "Referrer-Policy": "no-referrer",
  "Permissions-Policy": "camera=(), microphone=(), geolocation=(), payment=()",
  "Cross-Origin-Opener-Policy": "same-origin-allow-popups",
};
