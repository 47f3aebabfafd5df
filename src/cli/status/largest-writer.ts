/** Reports the largest writer in `status` if the quota is at risk. */
import { wardenCommand } from '../../doctor/rolling/command-builders.ts';
import type { JobContext } from '../../context.ts';
import { type LargestWriterRequest, findLargestWriter, largestWriterText, summaryArgs } from '../../inspect/writers/largest-writer.ts';
import type { Text } from '../output/text.ts';
import { nullable } from '../../util/values.ts';

export async function reportLargestWriter(
  query: LargestWriterRequest,
  context: JobContext,
): Promise<{ readonly json: unknown; readonly text: Text } | undefined> {
  const writer = await findLargestWriter(query, context);
  if (writer === undefined) return undefined;
  const { period, ...fields } = writer;
  const command = wardenCommand({ cluster: query.cluster, context }, ...summaryArgs(writer));
  const time = (ms: number | undefined): string | undefined => (ms === undefined ? undefined : new Date(ms).toISOString());
  return {
    json: nullable({ ...fields, from: time(period?.fromMs), to: time(period?.toMs), command }),
    text: `writes: ${largestWriterText(writer, context.now().getTime(), command)}`,
  };
}
