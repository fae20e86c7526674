import ts from "typescript";

/**
 * Returns the lines on which a source file discards an error without saying why. The reason is a comment inside the handler, at the
 * end of its line, or directly above its line or statement.
 */
export function unexplainedDiscards(text: string): number[] {
  const file = ts.createSourceFile("source.ts", text, ts.ScriptTarget.Latest, true);
  const lines = text.split("\n");
  const lineAt = (position: number): number => file.getLineAndCharacterOfPosition(position).line;
  const isExplained = (handler: ts.Node): boolean => {
    const statement = ts.findAncestor(handler, ts.isStatement) ?? handler;
    const own = lines.slice(lineAt(handler.getStart()), lineAt(handler.end) + 1);
    const above = [handler, statement].map((node) => lines[lineAt(node.getStart()) - 1] ?? "");
    return own.some((line) => /\s\/\/ \S/.test(line)) || above.some((line) => /^\s*\/\/ \S/.test(line));
  };
  return descendantsOf(file)
    .flatMap((node) => discardingHandlerOf(node) ?? [])
    .filter((handler) => !isExplained(handler))
    .map((handler) => lineAt(handler.getStart()) + 1);
}

function discardingHandlerOf(node: ts.Node): ts.Node | undefined {
  if (ts.isCatchClause(node)) return reads(node.block, node.variableDeclaration?.name) ? undefined : node;
  if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return undefined;
  const method = node.expression.name.text;
  if (method === "allSettled")
    return [node.parent, node.parent.parent].some(ts.isExpressionStatement) ? node : undefined;
  const handler = method === "catch" ? node.arguments[0] : method === "then" ? node.arguments[1] : undefined;
  if (handler === undefined) return undefined;
  if (ts.isArrowFunction(handler) || ts.isFunctionExpression(handler))
    return reads(handler.body, handler.parameters[0]?.name) ? undefined : handler;
  // The call does not show what a named handler does with the error, so it needs a comment too.
  return ts.isCallExpression(handler) ? undefined : handler;
}

function reads(body: ts.Node, name: ts.BindingName | undefined): boolean {
  if (name === undefined) return false;
  if (!ts.isIdentifier(name)) return true;
  return descendantsOf(body).some((node) => ts.isIdentifier(node) && node.text === name.text);
}

function descendantsOf(root: ts.Node): ts.Node[] {
  const nodes = [root];
  for (const node of nodes) node.forEachChild((child) => void nodes.push(child));
  return nodes;
}
