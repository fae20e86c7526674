/** Renders text between backticks as code, as in the SDK's hints. */
export function InlineCode({ text }: { text: string }) {
  return text.split("`").map((part, index) =>
    index % 2 === 1 ? (
      // biome-ignore lint/suspicious/noArrayIndexKey: parts of one sentence have no other name
      <code key={index}>{part}</code>
    ) : (
      part
    ),
  );
}
