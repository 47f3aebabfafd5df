/** What could give lost data back, as text and JSON. */
import { formatDurationShort } from '../../config/units.ts';
import { USUAL_DATA_DIR } from '../../platform/places-in-use.ts';
import { command } from '../../quote.ts';
import { lookAtDataDir } from '../../restore/from-data/look.ts';
import { hostOf } from '../../restore/plan/shell.ts';
import { answerOf } from '../../restore/sources/answer.ts';
import { judgeSources } from '../../restore/sources/judge.ts';
import { diskSource } from '../../restore/sources/look.ts';
import type { DataSource, JudgedSources } from '../../restore/sources/types.ts';
import { type Step, stepJson } from '../../step.ts';
import { nullable } from '../output/json.ts';
import { stepsText } from '../output/steps.ts';
import { table } from '../output/table.ts';
import { labelled, type Text, verbatim } from '../output/text.ts';
import type { Answer } from '../verb.ts';
import { narrow } from './plan-text.ts';

/** @param warden writes a command that reads the same stores. @param hasDisks members have disks on other machines */
export function sourcesText(
  { sources, why, open, best }: JudgedSources,
  warden: (...words: readonly string[]) => string,
  hasDisks = true,
): Text {
  const backup = sources.find(({ kind }) => kind === 'backup');
  const isMember = best?.kind === 'member' || best?.kind === 'disk';
  return [
    `This plan uses the newest data that was found: ${why}.`,
    open.map(({ name, place }) => [
      `warning: the disk of ${name} is newer, but belongs to another cluster. If this cluster was rebuilt since the last backup, use that disk:`,
      '',
      verbatim(`    ${command('etcd-warden', 'restore', '--from-data-dir', place, '--plan')}`),
    ]),
    '',
    table(
      [
        { title: 'SOURCE', value: sourceText },
        { title: 'REVISION', type: 'number', value: revisionText },
        { title: 'LOG END', value: ({ term, index }) => (term === undefined ? undefined : `${index} of term ${term}`), spare: 1 },
        { title: 'TIME', value: 'time' },
        { title: 'DOUBTFUL', wrap: true, value: ({ doubts }) => (doubts.length === 0 ? undefined : doubts.join('; ')) },
      ],
      sources,
    ),
    '',
    isMember &&
      backup !== undefined && [
        'To go back to the backup on purpose, for example because the newest data is wrong:',
        '',
        verbatim(`    ${warden('restore', backup.name, '--plan')}`),
        '',
      ],
    hasDisks && [
      'Disks on other machines are not in this table. On each of them, also while etcd runs, this command prints an option `--survivor ...`. Add it to the command of this plan. Change the data directory if that etcd uses another one:',
      '',
      verbatim(`    ${command('etcd-warden', 'restore', '--from-data-dir', USUAL_DATA_DIR, '--preview')}`),
      '',
    ],
  ];
}

/** The plan for a disk is made on its machine, which alone knows whether an etcd uses it. */
export function planElsewhere(judged: JudgedSources, source: DataSource, warden: (...words: readonly string[]) => string): Answer {
  const { kind, name, place, host } = source;
  const dataDir = kind === 'disk' ? place : USUAL_DATA_DIR;
  const machine = host ?? (kind === 'member' ? hostOf(place) : name);
  const steps: Step[] = [
    ...(kind === 'member'
      ? [
          {
            title: `take a backup of ${name} while it still runs`,
            why: 'it holds nearly everything, and saves the data if a later step fails',
            where: 'this machine',
            commands: [warden('backup')],
            answer: '"complete"',
          },
        ]
      : []),
    {
      title: 'print the plan where the newest data is',
      why: 'only that machine can read the disk',
      where: `${name} (${machine})`,
      commands: [command('etcd-warden', 'restore', '--from-data-dir', dataDir, '--plan')],
      answer: 'all further steps; it changes nothing',
      notes: [
        'use the data directory of that etcd, if it is another one',
        `without etcd-warden there, stop its etcd, copy the directory to this machine, and name the copy in the same command:\n${command('ssh', machine, command('tar', '-C', dataDir, '-cf', '-', '.'))} | (mkdir -p ${COPY} && tar -C ${COPY} -xf -)`,
      ],
    },
  ];
  return {
    json: { outcome: 'planned', steps: steps.map(stepJson), newest: sourcesJson(judged) },
    text: narrow([sourcesText(judged, warden), stepsText(steps)]),
  };
}

/** Only a backup brings the data of a pod to the other volumes. @param again plans anew, from that backup */
export function backupBefore(judged: JudgedSources, { name }: DataSource, backup: string, again: string): Answer {
  const steps: Step[] = [
    {
      title: `take a backup of ${name}, which still runs`,
      why: judged.why,
      where: 'this machine',
      commands: [backup],
      answer: '"complete"',
    },
    { title: 'print the plan again, which then uses this backup', commands: [again], answer: 'all further steps; it changes nothing' },
  ];
  return {
    json: { outcome: 'planned', steps: steps.map(stepJson), newest: sourcesJson(judged) },
    text: narrow([`The newest data is in a pod: ${judged.why}.`, '', stepsText(steps)]),
  };
}

const COPY = '/var/tmp/etcd-warden-restore/copy';

function sourceText({ kind, name, place, host }: DataSource): string {
  if (kind === 'member') return `${name}, which runs at ${place}`;
  if (kind === 'disk') return `disk of ${name}: ${host === undefined ? '' : `${host}:`}${place}`;
  return kind === 'backup' ? `backup ${name}` : `backup ${name} and recorded changes`;
}

function revisionText({ revision, waiting = 0 }: DataSource): string | undefined {
  return revision === undefined || waiting === 0 ? revision : `${revision} + ${waiting}`;
}

export function sourcesJson({ sources, best, why }: JudgedSources): Record<string, unknown> {
  return {
    why,
    sources: sources.map(({ disk: _disk, foreign: _foreign, doubts, unfit = false, ...facts }) => ({
      ...nullable({
        host: undefined,
        term: undefined,
        index: undefined,
        waiting: undefined,
        memberId: undefined,
        ...facts,
      }),
      doubts,
      usable: !unfit,
      newest: best !== undefined && best.kind === facts.kind && best.name === facts.name && best.place === facts.place,
    })),
  };
}

/** `restore --from-data-dir DIR --preview`: the answer of this machine for a plan on another one. */
export async function lookAtDisk(
  disk: { readonly dataDir: string; readonly walDir: string | undefined },
  signal: AbortSignal,
): Promise<Answer> {
  await lookAtDataDir(disk.dataDir, disk.walDir, signal); // says why it is no data directory
  const found = await diskSource(disk, signal);
  const judged = judgeSources(found === undefined ? [] : [found]);
  if (found === undefined || found.unfit === true)
    return { exitCode: 1, json: { outcome: 'previewed', ...sourcesJson(judged) }, text: found?.doubts.join('; ') };
  const word = answerOf(found, disk.dataDir);
  const ageMs = found.time === undefined ? 0 : Math.max(0, Date.now() - Date.parse(found.time));
  return {
    json: { outcome: 'previewed', ...sourcesJson(judged), survivor: word },
    text: [
      `${disk.dataDir} has the data of ${found.name}, member ${found.memberId ?? 'unknown'} of cluster ${found.clusterId ?? 'unknown'}.`,
      `Its log ends at entry ${found.index} of term ${found.term}. Its database is at revision ${found.revision}${(found.waiting ?? 0) === 0 ? '' : `, and lacks the last ${found.waiting} entries of the log`}. etcd wrote to it ${formatDurationShort(ageMs)} ago.`,
      labelled('note', found.doubts),
      '',
      'To compare it with other disks, add this to `etcd-warden restore --latest --plan`:',
      '',
      verbatim(`    --survivor ${word}`),
    ],
  };
}
