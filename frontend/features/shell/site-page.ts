import { type ComponentType, createElement, type FunctionComponent } from "react";

interface PageOptions {
  readonly title?: string;
  /** The part of the page that is rendered only in the browser, once the market's code has loaded. */
  readonly Live?: ComponentType;
  /** A prerendered part that follows `Live`. */
  readonly Below?: ComponentType;
  /** Lays out the page's parts. */
  readonly className?: string | undefined;
}
export type SitePage<Props = object> = FunctionComponent<Props> & PageOptions;

/** Defines a page. Its `Static` component is prerendered into the HTML, and therefore cannot use the market. */
export function definePage<Props extends object>({
  Static = () => null,
  ...parts
}: PageOptions & { Static?: FunctionComponent<Props> }): SitePage<Props> {
  return Object.assign((props: Props) => createElement(Static, props), parts);
}
