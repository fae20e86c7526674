import { after, before, mock } from "node:test";
import { GraceTimer } from "../src/lease/order/asking.ts";

/**
 * Lets each search of this process wait for all nodes that it asks, as long as the enclosing `describe` lasts. Otherwise it ends
 * soon after the first offer, and a busy machine decides which providers it finds.
 */
export function awaitAllOffers(): void {
  let restore: (() => void) | undefined;
  before(() => {
    const begin = mock.method(GraceTimer.prototype, "begin", () => undefined);
    restore = () => begin.mock.restore();
  });
  after(() => restore?.());
}
