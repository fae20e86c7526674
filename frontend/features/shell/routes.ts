/** Matches the path of every page but the landing page, without a trailing slash. */
export const ROUTE: RegExp =
  /^\/(submit|account|provide|docs(\/[\w-]+)*|network|verify|trust|lab|(tasks|nodes|accounts)\/\w+|runs(\/[\w-]+)?)(?=\/?$)/;
