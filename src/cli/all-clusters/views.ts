/** The three ways to print a command that covers all clusters. Each keeps only what it prints later. */
import type { Coverage } from '../../all-clusters/plan.ts';
import { type ClusterState, worstFirst } from '../../all-clusters/ranking.ts';
import { ERRORS } from '../../errors.ts';
import { jsonText } from '../output/json.ts';
import { type Column, table } from '../output/table.ts';
import { colored, type Text } from '../output/text.ts';
import { type ClusterOutcome, headlineOf, type WholeRun } from './outcome.ts';

export interface View {
  /** Called before the work on a cluster starts. */
  begin?(name: string): void;
  /** Takes a warning or a note that the command prints while it works. */
  note(name: string, text: string): void;
  add(outcome: ClusterOutcome): void | Promise<void>;
  end(): void | Promise<void>;
}

function printClusterNote({ reporter }: WholeRun, name: string, text: string): void {
  reporter.progress.note(`cluster ${name}: ${text}`);
}

function headingOf(name: string): string {
  return `== cluster ${name}`;
}

/** Streams the document that docs/reference/json.md describes. */
export function jsonView(run: WholeRun): View {
  const output = run.reporter.commandOutput();
  let separator = '{\n  "clusters": [';
  return {
    note: (name, text) => printClusterNote(run, name, text),
    async add(outcome) {
      const entry = jsonText({ cluster: outcome.name, exitCode: outcome.exitCode, ...documentOf(outcome) });
      await output.write(`${separator}\n    ${entry.replaceAll('\n', '\n    ')}`);
      separator = ',';
    },
    end: () => output.write('\n  ]\n}\n'),
  };
}

function documentOf(outcome: ClusterOutcome): object {
  if (outcome.kind === 'skipped') return { notRun: outcome.reason };
  return (outcome.kind === 'failed' ? outcome.failure.json : outcome.result.json) as object;
}

/** Prints the whole output of each cluster as soon as it is done, and then names those that failed. */
export function eachView(run: WholeRun): View {
  const { output } = run.request;
  const failed: { readonly name: string; readonly exitCode: number }[] = [];
  let total = 0;
  /** After a signal, the remaining clusters appear only in the last line. */
  let isStarted = false;
  return {
    begin(name) {
      isStarted = !run.signal.aborted;
      if (isStarted) output.out(`${total === 0 ? '' : '\n'}${headingOf(name)}`);
    },
    note: (name, text) => printClusterNote(run, name, text),
    add(outcome) {
      const { name, exitCode, reporter } = outcome;
      total += 1;
      if (exitCode !== 0) failed.push({ name, exitCode });
      if (!isStarted) return;
      if (outcome.kind === 'failed') reporter.printFailure(outcome.failure);
      else output.out(reporter.render(outcome.kind === 'skipped' ? headlineOf(outcome) : outcome.result.text));
    },
    end() {
      if (failed.length === 0) return;
      const groups = Map.groupBy(worstFirst(failed.map((each) => ({ ...each, state: 'bad' }))), ({ exitCode }) => exitCode);
      const parts = Array.from(groups, ([exitCode, group]) => `${group.map(({ name }) => name).join(', ')} (${exitText(exitCode)})`);
      output.err(`${output.style('red', 'error:')} ${failed.length} of ${total} clusters did not succeed: ${parts.join('; ')}`);
    },
  };
}

function exitText(exitCode: number): string {
  return exitCode === ERRORS.interrupted.exit ? 'interrupted' : `exit code ${exitCode}`;
}

interface Row {
  readonly name: string;
  readonly exitCode: number;
  readonly state: ClusterState;
  readonly label: string;
  readonly line: string;
  /** Already rendered, so that the facts behind it can be freed. */
  readonly details: string;
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'CLUSTER', value: 'name' },
  { title: 'STATE', value: 'label' },
  { title: 'SUMMARY', wrap: true, value: 'line' },
];

const COLORS = { bad: 'red', warn: 'yellow', unknown: 'yellow', ok: 'green' } as const;

/** Prints a line for each cluster, the worst first. Details and notes follow. */
export function overviewView(run: WholeRun, footer: Text, verdicts: Coverage['verdicts']): View {
  const { reporter, request } = run;
  const rows: Row[] = [];
  const notes: (readonly [name: string, text: string])[] = [];
  return {
    note: (name, text) => void notes.push([name, text]),
    add: (outcome) => void rows.push(rowOf(outcome, verdicts)),
    end() {
      const sorted = worstFirst(rows);
      request.output.out(reporter.render([table(COLUMNS, sorted), footer]));
      for (const { name, state, details } of sorted.filter((row) => row.details !== '')) {
        const heading = headingOf(name);
        request.output.out(`\n${reporter.render(colored(COLORS[state], heading, heading))}\n${details}`);
      }
      for (const [name, text] of notes) printClusterNote(run, name, text);
    },
  };
}

function rowOf(outcome: ClusterOutcome, verdicts: Coverage['verdicts']): Row {
  const { name, exitCode, reporter } = outcome;
  const line = headlineOf(outcome);
  const row = (state: ClusterState, details = ''): Row => ({ name, exitCode, line, state, label: verdicts?.[state] ?? state, details });
  if (outcome.kind === 'skipped') return { ...row('ok'), label: 'skipped' };
  if (exitCode === ERRORS.interrupted.exit) return row('unknown');
  if (outcome.kind === 'failed')
    return row(verdicts === undefined ? 'bad' : 'unknown', `error: ${reporter.suggestions.addFlags(outcome.failure.text)}`);
  const { summary, text } = outcome.result;
  const state = summary?.state ?? (exitCode === 0 ? 'ok' : 'bad');
  return row(state, state === 'ok' && verdicts === undefined ? '' : reporter.render(summary?.details ?? text));
}
