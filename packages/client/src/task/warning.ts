/** Something in a task that probably does not do what its author means. */
export interface TaskWarning {
  /** A stable name for programs, such as `no-set-e`. */
  readonly kind: string;
  /** What will happen, and how to change it. */
  readonly message: string;
}
