const STORAGE_KEY = "dekuper.site-token";

/**
 * Returns the header with which a light local market serves its network file. The token arrives once, in the link's fragment.
 * It is no cookie, because a cookie would go to every port of this machine.
 */
export function siteCredentials(): Record<string, string> {
  if (globalThis.location?.hostname !== "127.0.0.1") return {};
  let token = /^#token=([0-9a-f]+)$/.exec(location.hash)?.[1] ?? null;
  try {
    if (token === null) token = localStorage.getItem(STORAGE_KEY);
    else {
      localStorage.setItem(STORAGE_KEY, token);
      history.replaceState(history.state, "", location.pathname + location.search);
    }
  } catch {
    // Without storage, the token stays in the address.
  }
  return token === null ? {} : { authorization: `Bearer ${token}` };
}
