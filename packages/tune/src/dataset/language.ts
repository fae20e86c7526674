/** Observes whether a text is English, because the best small classifiers know no other language. */

/** A language's guess needs about this many characters. */
const PASSAGE_LENGTH = 400;
const MIN_LENGTH = 30;
const MAX_PASSAGES = 40;
/** Even a minority of rows is lost on a model that cannot read them. */
const MIN_FOREIGN_SHARE = 0.15;
/** They make up a third of English sentences, and are rare in other languages. */
const ENGLISH_WORD =
  /^(the|and|of|to|that|this|with|you|your|it|my|for|not|have|has|what|how|are|be|from|can)$/i;
const MIN_ENGLISH_SHARE = 0.08;

/** Returns a BCP 47 code such as "en" or "zh", "mul" for a mixture, or undefined if there are too few letters to tell. */
export async function languageOf(texts: readonly string[]): Promise<string | undefined> {
  const passages = [""];
  for (const text of texts) {
    const words = text.replace(/https?:\S+|[@#]\w+/g, " ").match(/[\p{L}\p{M}]+/gu) ?? [];
    if ((passages.at(-1) as string).length > PASSAGE_LENGTH) passages.push("");
    passages[passages.length - 1] += `${words.join(" ")} `;
  }
  const step = Math.ceil(passages.length / MAX_PASSAGES);
  const sample = passages.filter((passage, at) => at % step === 0 && passage.trim().length > MIN_LENGTH);
  if (sample.length === 0) return undefined;
  const doubtful = sample.flatMap((passage) => {
    const otherScripts = passage.replace(/[\p{sc=Latin}\p{M}]+/gu, "").replace(/ +/g, " ");
    if (otherScripts.replaceAll(" ", "").length > passage.length / 10) return otherScripts;
    const words = passage.split(" ");
    return words.filter((word) => ENGLISH_WORD.test(word)).length < MIN_ENGLISH_SHARE * words.length
      ? passage
      : [];
  });
  if (doubtful.length < MIN_FOREIGN_SHARE * sample.length) return "en";
  const { francAll } = await import("franc");
  const foreign = doubtful.flatMap((passage) => {
    // Repeated words would bring the scores of all languages close together.
    const words = [...new Set(passage.split(" "))].join(" ");
    if (words.length < MIN_LENGTH && !/[^ -~]/.test(words)) return [];
    const guesses = francAll(words, { minLength: 1 });
    // Names and keywords resemble all languages of their script about equally.
    const english = guesses.find(([code]) => code === "eng")?.[1] ?? 0;
    const isAscii = !/[^ -~]/.test(passage);
    return english > (isAscii ? 0.85 : 0.95) ? [] : (guesses[0]?.[0] ?? []);
  });
  if (foreign.length < MIN_FOREIGN_SHARE * sample.length) return "en";
  const [code, { length }] = [...Map.groupBy(foreign, (own) => own)].sort(
    ([, one], [, other]) => other.length - one.length,
  )[0] as [string, string[]];
  return length > sample.length / 2 && code !== "und" ? Intl.getCanonicalLocales(code)[0] : "mul";
}

export const isForeign = (language: string | undefined): language is string =>
  language !== undefined && language !== "en";

/** Completes "The text is". */
export const describeLanguage = (language: string): string =>
  language === "mul"
    ? "not all in English"
    : `in ${new Intl.DisplayNames("en", { type: "language" }).of(language)}`;
