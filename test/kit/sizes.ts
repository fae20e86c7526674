/** Whether tests run at their full sizes, as with `npm run test:slow -- --full`. */
export const isFull: boolean = process.env.DEKUPER_TEST_FULL === "1";

/** Chooses a size, a count or a duration. `small` is the least that still takes the code under test through all its steps. */
export function sized<Size>(small: Size, full: Size): Size {
  return isFull ? full : small;
}

/** The `skip` option of a test that has no small size. */
export const unlessFull: string | false = sized<string | false>("runs with --full", false);
