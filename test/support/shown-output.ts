/** Compares the sample output of a page with what a command prints. */
export interface Example {
  readonly command: string;
  readonly output: readonly string[];
}

/** Finds a command after a shell prompt, and the output lines below it. */
export function exampleOf(page: string, prefix: string): Example {
  const blocks = [...page.matchAll(/^```\w*\n([^]*?)^```$/gm)].map(([, block]) => block!.trimEnd().split('\n'));
  const found = blocks.find(([first]) => first!.startsWith(`$ etcd-warden ${prefix}`));
  if (found === undefined) throw new Error(`the page does not show: ${prefix}`);
  return { command: found[0]!.slice('$ etcd-warden '.length), output: found.slice(1).filter((line) => line !== '...') };
}

/** Returns the shown lines that the text lacks. */
export function missingLines(shown: readonly string[], text: string): string[] {
  const printed = text.split('\n').map(normalize);
  return shown.map(normalize).filter((line) => !printed.includes(line));
}

/** Removes what differs between runs: IDs, names, numbers and column widths. */
export function normalize(line: string): string {
  return line
    .replaceAll(/\b\d{8}T\d+Z(?:-\w+)?/g, 'ID')
    .replaceAll(/\b(?=\w*\d)[0-9a-f]{10,}\b/g, 'ID')
    .replaceAll(/\b\d+m(?:\d+s)?\b/g, 'N')
    .replaceAll(/\bm\d(?:, m\d)*(?: \(leader\))?/g, 'MEMBER')
    .replaceAll(/\d+(?:\.\d+)?(?: ?(?:ms|s|B|KiB|MiB|GiB)\b)?/g, 'N')
    .replaceAll('N backups', 'N backup')
    .replaceAll(/\s+/g, ' ')
    .trim();
}
