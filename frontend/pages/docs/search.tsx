import type { GetStaticProps } from "next";
import { manualOfBuild } from "../../features/manual/read-manual.ts";
import { passagesOf } from "../../features/manual/search.ts";
import { SearchPage, type SearchPageProps } from "../../features/manual/search-page.tsx";
import { definePage } from "../../features/shell/site-page.ts";

export const getStaticProps: GetStaticProps<SearchPageProps> = () => {
  const { articles, chapters } = manualOfBuild();
  return { props: { passages: articles.flatMap(passagesOf), chapters } };
};

export default definePage({ Static: SearchPage });
