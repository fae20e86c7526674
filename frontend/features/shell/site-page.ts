import type { ComponentType, FunctionComponent } from "react";

interface Parts {
  readonly title?: string;
  /** What follows in the browser, once the market's code has arrived. */
  readonly Live?: ComponentType;
}
export type SitePage = FunctionComponent & Parts;

/** Makes a page. `Static` is in the HTML, and cannot use the market. */
export function sitePage({
  Static = () => null,
  ...parts
}: Parts & { Static?: FunctionComponent }): SitePage {
  return Object.assign(Static, parts);
}
