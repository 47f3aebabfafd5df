/** Rejoins JSON log entries that a pretty-printer, such as `jq .`, has spread over several lines. */
const SAMPLE_LENGTH = 64 * 1024;
const MAX_LINE_LENGTH = 64 * 1024;

/** Passes other text through unchanged, at full speed. */
export async function* rejoinLines(text: AsyncIterable<string>): AsyncGenerator<string, void, undefined> {
  const chunks = text[Symbol.asyncIterator]();
  let sample = '';
  while (sample.length < SAMPLE_LENGTH) {
    const next = await chunks.next();
    if (next.done === true) break;
    sample += next.value;
  }
  async function* all(): AsyncGenerator<string, void, undefined> {
    yield sample;
    yield* { [Symbol.asyncIterator]: () => chunks };
  }
  const indent = entryIndentOf(sample.slice(0, SAMPLE_LENGTH));
  yield* indent === undefined ? all() : join(all(), indent);
}

/** Returns what precedes the braces of each entry, which are indented in an array. Undefined unless the log is pretty-printed. */
function entryIndentOf(sample: string): string | undefined {
  const hasMessageField = /^ +"(?:msg|log|line|MESSAGE|message|textPayload)":/m.test(sample);
  return hasMessageField ? /^( *)\{\r?\n +"/m.exec(sample)?.[1] : undefined;
}

async function* join(text: AsyncIterable<string>, indent: string): AsyncGenerator<string, void, undefined> {
  let rest = '';
  let isFirst = true;
  const joined = (line: string): string => {
    const continuesEntry = line.startsWith(`${indent} `) || line.startsWith(`${indent}}`);
    const separator = isFirst || continuesEntry ? '' : '\n';
    isFirst = false;
    return separator + line;
  };
  for await (const chunk of text) {
    const lines = (rest + chunk).split(/\r?\n/);
    rest = lines.pop()!.slice(0, MAX_LINE_LENGTH);
    yield lines.map(joined).join('');
  }
  if (rest !== '') yield joined(rest);
}
