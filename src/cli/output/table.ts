/** Human-readable tables. Scripts use `--json`. */
import { maximum } from '../../util/values.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import type { Output } from './terminal.ts';
import { type Edit, printable, type Text, widthOf, wrap } from './text.ts';

/** An unknown value is `undefined` or `null`, and shown as a dash. */
type Cell = string | number | bigint | undefined | null;

export interface Column<Row> {
  readonly title: string;
  /** The name of a field of the row, or a function. */
  readonly value: { [Name in keyof Row]-?: Row[Name] extends Cell ? Name : never }[keyof Row] | ((row: Row) => Cell);
  /** Right-aligns the column. Bytes and durations (milliseconds) also get a unit. */
  readonly type?: 'number' | 'bytes' | 'duration';
  /** Wraps long text onto the next line. Only the last column may wrap. */
  readonly wrap?: boolean;
  /** The cells are our own sentences, whose suggested commands get the flags of this run. */
  readonly hasCommands?: boolean;
  /** If the table is too wide, the column with the highest number is dropped first. Columns without a number always stay. */
  readonly spare?: number;
  /** The minimum width. A streamed table needs it to keep the columns of its batches aligned. */
  readonly width?: number;
}

interface Rendered extends Pick<Column<unknown>, 'title' | 'wrap' | 'spare'> {
  readonly right: boolean;
  readonly cells: readonly string[];
  readonly width: number;
}

const GAP = '  ';
/** Below this width, wrapped text would have one word on each line. */
const MIN_WRAP_WIDTH = 24;

/** A table prints nothing without rows. */
export function table<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): Text {
  if (rows.length === 0) return undefined;
  return (width, edit) => {
    const edited = columns.map((column) => withEditedCommands(column, edit));
    return renderTable(edited, rows, width);
  };
}

function withEditedCommands<Row>(column: Column<Row>, edit: Edit): Column<Row> {
  if (column.hasCommands !== true) return column;
  return {
    ...column,
    value(row) {
      const cell = cellOf(column, row);
      return typeof cell === 'string' ? edit(cell) : cell;
    },
  };
}

function cellOf<Row>({ value }: Column<Row>, row: Row): Cell {
  return typeof value === 'function' ? value(row) : (row[value] as Cell);
}

/**
 * If the columns do not fit, the last one is wrapped. If that is not enough, spare columns are dropped, with a note. In
 * a very narrow terminal, each row becomes a list of names and values. Columns without any value are always omitted.
 * @param part `next` if earlier rows were already printed, which omits the header and the note
 */
export function renderTable<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  width: number,
  part: 'whole' | 'next' = 'whole',
): string {
  const all = columns.flatMap((column) => renderColumn(column, rows));
  let shown = all;
  for (;;) {
    const widths = fit(shown, width);
    if (widths !== undefined) {
      const lines = renderLines(shown, widths, rows.length);
      return (part === 'next' ? lines.slice(1) : [...lines, ...hiddenColumnsNote(all, shown, width)]).join('\n');
    }
    const spare = maximum(shown.map((column) => column.spare ?? -1));
    if (spare < 0) return `${part === 'next' ? '\n' : ''}${renderLists(all, rows.length, width)}`;
    shown = shown.filter((column) => column.spare !== spare);
  }
}

/** Returns an empty list for a column without any value. */
function renderColumn<Row>(column: Column<Row>, rows: readonly Row[]): Rendered[] {
  const { title, type, width } = column;
  const values = rows.map((row) => cellOf(column, row));
  if (width === undefined && values.every((one) => (one ?? '') === '')) return [];
  const cells = values.map((one) => cellText(column, one));
  return [{ ...column, right: type !== undefined, cells, width: maximum([width ?? 0, widthOf(title), ...cells.map(widthOf)]) }];
}

function cellText<Row>({ type, wrap }: Column<Row>, value: Cell): string {
  if (value === undefined || value === null) return wrap === true ? '' : '-';
  if (type === 'bytes') return formatBytes(Number(value));
  // A duration is never shown as zero.
  if (type === 'duration') return formatDurationShort(Math.max(1, Number(value)));
  return printable(String(value));
}

/** Returns the width of each column, or undefined if the columns do not fit. */
function fit(columns: readonly Rendered[], width: number): number[] | undefined {
  const widths = columns.map((column) => column.width);
  const total = widths.reduce((sum, cell) => sum + cell + GAP.length, -GAP.length);
  if (total <= width) return widths;
  const last = columns.at(-1);
  if (last?.wrap !== true) return undefined;
  const available = width - (total - last.width);
  return available < MIN_WRAP_WIDTH ? undefined : [...widths.slice(0, -1), available];
}

function renderLines(columns: readonly Rendered[], widths: readonly number[], rows: number): string[] {
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, index) => {
        const blank = ' '.repeat(Math.max(0, widths[index]! - widthOf(cell)));
        return columns[index]!.right ? blank + cell : cell + blank;
      })
      .join(GAP)
      .trimEnd();
  const body = Array.from({ length: rows }, (_, row) => {
    const pieces = columns.map(({ cells }, index) => wrap(cells[row]!, widths[index]!));
    const height = maximum(pieces.map((piece) => piece.length));
    return Array.from({ length: height }, (_unused, part) => line(pieces.map((piece) => piece[part] ?? '')));
  });
  return [line(columns.map(({ title }) => title)), ...body.flat()];
}

/** Names the dropped columns, so that a reader does not mistake them for missing data. */
function hiddenColumnsNote(all: readonly Rendered[], shown: readonly Rendered[], width: number): string[] {
  const hidden = all.filter((column) => !shown.includes(column)).map(({ title }) => title);
  return hidden.length === 0 ? [] : wrap(`(hidden columns: ${hidden.join(', ')}; use --json or a wider terminal)`, width);
}

function renderLists(columns: readonly Rendered[], rows: number, width: number): string {
  const label = maximum(columns.map(({ title }) => widthOf(title)));
  const available = Math.max(10, width - label - GAP.length);
  const lists = Array.from({ length: rows }, (_, row) =>
    columns
      .filter(({ cells }) => cells[row] !== '')
      .flatMap(({ title, cells }) =>
        wrap(cells[row]!, available).map((piece, at) => `${(at === 0 ? title : '').padEnd(label)}${GAP}${piece}`),
      )
      .join('\n'),
  );
  return lists.join('\n\n');
}

/** A batch has enough rows to find good widths, and few enough to show the first rows quickly. */
const BATCH_ROWS = 200;

/** Streams a table that does not fit in memory, printing the rows as they arrive. */
export async function printTable<Row>(columns: readonly Column<Row>[], rows: AsyncIterable<Row>, output: Output): Promise<void> {
  let part: 'whole' | 'next' = 'whole';
  let pending: Row[] = [];
  async function flush(): Promise<void> {
    if (pending.length > 0) await output.write(`${renderTable(columns, pending, output.width, part)}\n`);
    part = 'next';
    pending = [];
  }
  for await (const row of rows) {
    pending.push(row);
    if (pending.length >= BATCH_ROWS) await flush();
  }
  await flush();
}
