/** Collects garbage for a tenth of the time, in each process that preloads it. That finds what only a weak reference keeps alive. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc");
// Tests mock the clock.
const [later, { uptime }] = [setTimeout, process];

(function again(pauseMs) {
  later(() => {
    const began = uptime();
    collect();
    again(Math.max(50, 9_000 * (uptime() - began)));
  }, pauseMs).unref();
})(50);
