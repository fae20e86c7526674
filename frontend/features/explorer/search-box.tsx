import { searchMarket } from "@dekuper/client/internal/explorer";
import { isDekuperError } from "@dekuper/protocol";
import { useMutation } from "@tanstack/react-query";
import Router from "next/router";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { describeError } from "../../ui/describe-error.ts";
import { SearchField } from "../../ui/field.tsx";
import { useMarket } from "../market/market-provider.tsx";
import styles from "./explorer.module.css";
import { ExplorerLink, pathOf } from "./links.tsx";

const MAX_SHOWN_MATCHES = 8;

/** Opens the task, node or account that the user names, or lists the matches if there are several. */
export function SearchBox() {
  const market = useMarket();
  const [text, setText] = useState("");
  const search = useMutation({ mutationFn: (typed: string) => searchMarket(market, typed) });
  const problem = isDekuperError(search.error, "NOT_FOUND")
    ? search.error
    : search.error && describeError(search.error);
  const matches = search.data ?? [];
  return (
    <search className={styles.search}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          search.mutate(text, {
            onSuccess: ([match, other]) => match && !other && Router.push(pathOf(match)),
          });
        }}
      >
        <SearchField
          label="Task, node or account"
          required
          spellCheck={false}
          value={text}
          onChange={({ target }) => {
            setText(target.value);
            search.reset();
          }}
        />
        <Button type="submit" busy={search.isPending}>
          Search
        </Button>
      </form>
      <div role="status" className={styles.matches}>
        {problem && (
          <p>
            {problem.message} <span className="muted">{problem.hint}</span>
          </p>
        )}
        {matches.length > 1 &&
          matches.slice(0, MAX_SHOWN_MATCHES).map((match) => (
            <p key={match.id}>
              <ExplorerLink {...match} /> <span className="muted">{`${match.kind} ${match.id}`}</span>
            </p>
          ))}
        {matches.length > MAX_SHOWN_MATCHES && (
          <p className="muted">and {matches.length - MAX_SHOWN_MATCHES} more</p>
        )}
      </div>
    </search>
  );
}
