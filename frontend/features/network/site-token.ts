const STORAGE_KEY = "dekuper.site-token";

/**
 * Returns the authorization header with which a light local market or `dekuper app` gives out a key. The token arrives once in the
 * URL fragment, and is saved in localStorage. A cookie would be sent to every port of this machine.
 */
export function localMarketAuthHeaders(): Record<string, string> {
  if (globalThis.location?.hostname !== "127.0.0.1") return {};
  let token = /^#token=([0-9a-f]+)$/.exec(location.hash)?.[1] ?? null;
  try {
    if (token === null) token = localStorage.getItem(STORAGE_KEY);
    else {
      localStorage.setItem(STORAGE_KEY, token);
      history.replaceState(history.state, "", location.pathname + location.search);
    }
  } catch {
    // If storage is blocked, the token stays in the URL.
  }
  return token === null ? {} : { authorization: `Bearer ${token}` };
}
