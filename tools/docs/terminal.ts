/** Draws a transcript of the manual as a terminal window. */
const COLUMNS = 128;
const CELL = { width: 7.8, height: 18 };
const MARGIN = 16;
const TITLE_BAR = 30;
const COLORS: readonly (readonly [RegExp, string])[] = [
  [/^\S*[#$] /, '#ffffff'],
  [/^\{"ready":true/, '#7ee2a8'],
  [/^\s*\.\.\.$/, '#8b949e'],
];

/** Returns the first transcript below a heading. */
export function transcriptOf(page: string, heading: string): string[] {
  const section = page.split(/^## /m).find((text) => text.startsWith(`${heading}\n`)) ?? '';
  const block = /^```console\n([^]*?)\n```$/m.exec(section)?.[1];
  if (block === undefined) throw new Error(`there is no transcript below "${heading}"`);
  return block.split('\n');
}

/** Breaks a line at the last column, as a terminal does. */
function wrap(line: string): string[] {
  if (line.length <= COLUMNS) return [line];
  return [line.slice(0, COLUMNS), ...wrap(line.slice(COLUMNS))];
}

export function terminalSvg(lines: readonly string[]): string {
  const rows = lines.flatMap((line) => {
    const color = COLORS.find(([pattern]) => pattern.test(line))?.[1];
    return wrap(line).map((text) => ({ text, color }));
  });
  const width = Math.ceil(Math.max(...rows.map(({ text }) => text.length)) * CELL.width) + 2 * MARGIN;
  const height = TITLE_BAR + rows.length * CELL.height + MARGIN;
  const texts = rows.flatMap(({ text, color }, index) => {
    if (text === '') return [];
    const escaped = text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll(' ', '\u00a0');
    const style = color === undefined ? '' : ` fill="${color}" font-weight="bold"`;
    // A fixed length keeps the columns aligned in any font.
    const length = (text.length * CELL.width).toFixed(1);
    return `<text x="${MARGIN}" y="${TITLE_BAR + (index + 1) * CELL.height}" textLength="${length}"${style}>${escaped}</text>`;
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="ui-monospace, Menlo, Consolas, monospace" font-size="13" fill="#c9d1d9">`,
    `<rect width="${width}" height="${height}" rx="8" fill="#161b22"/>`,
    ...[0, 1, 2].map((index) => `<circle cx="${MARGIN + 5 + index * 18}" cy="${MARGIN}" r="5" fill="#484f58"/>`),
    ...texts,
    '</svg>',
    '',
  ].join('\n');
}
