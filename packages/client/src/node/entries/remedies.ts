export { localCluesIn } from "../local-clues.ts";
