import type { ComponentType, FunctionComponent } from "react";

interface PageOptions {
  readonly title?: string;
  /** The part of the page that is rendered only in the browser, once the market's code has loaded. */
  readonly Live?: ComponentType;
}
export type SitePage = FunctionComponent & PageOptions;

/** Defines a page. Its `Static` component is prerendered into the HTML, and therefore cannot use the market. */
export function definePage({
  Static = () => null,
  ...parts
}: PageOptions & { Static?: FunctionComponent }): SitePage {
  return Object.assign(Static, parts);
}
