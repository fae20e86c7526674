import type { RunNote } from "@dekuper/protocol";

/** A submission of a sweep or a list, as its members' notes describe it to the account's other machines. */
export type GroupSubmission = NonNullable<NonNullable<RunNote["trial"]>["submission"]>;
