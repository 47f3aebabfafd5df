import { errorDetails, usageError, WardenError } from '../../../errors.ts';
import type { Notice } from '../../../notify/types.ts';
import { defineCommand } from '../../command.ts';
import { RECEIVER_FLAGS } from '../../flags.ts';
import { hintLine, labelled } from '../../output/text.ts';

export const definition = defineCommand({
  description:
    'Sends a test notification to each receiver in the `notify` section of the configuration. The daemon, `run --once` and `backup` report problems to these receivers (docs/guides/monitoring.md).\nA receiver must have a certificate that this host trusts. For a private CA, set the environment variable NODE_EXTRA_CA_CERTS to its PEM file.',
  exitCodes: { 1: 'a receiver did not accept the notification, or the service of this host or pod would not reach it' },
  examples: [['etcd-warden notify test', 'after changing a receiver']],
  mainFlags: ['config'],
  choices: ['test'],
  shows: RECEIVER_FLAGS,
  async run({ loaded, context, inPod = false }) {
    const { config } = loaded;
    const { receivers } = config.notify;
    if (receivers.length === 0) throw usageError('no notification receiver is configured', 'set an option such as notify.webhookUrlFile');
    const { send } = await import('../../../notify/send.ts');
    const { checkServiceReceivers } = await import('../../../installed/receivers.ts');
    const { obstacles, warnings } = await checkServiceReceivers(loaded, inPod, context.signal);
    const nowMs = context.now().getTime();
    const notice: Notice = {
      cluster: Object.keys(config.clusters)[0],
      code: 'test',
      severity: 'warning',
      text: 'test notification from `etcd-warden notify test`; there is no problem',
      resolved: false,
      sinceMs: nowMs,
    };
    const sent = await Promise.all(
      receivers.map(async (receiver) => {
        try {
          await send(receiver, [notice], nowMs, context.signal);
          const obstacle = obstacles.get(receiver.kind);
          if (obstacle !== undefined) throw new WardenError('config-invalid', `the test was sent, but ${obstacle}`);
          return { receiver: receiver.kind, outcome: 'sent' };
        } catch (error) {
          context.signal.throwIfAborted();
          return { receiver: receiver.kind, outcome: 'failed', error: errorDetails(error) };
        }
      }),
    );
    return {
      exitCode: sent.every(({ outcome }) => outcome === 'sent') ? 0 : 1,
      json: { sent, warnings },
      text: [
        sent.map(({ receiver, error }) => [
          `${receiver}: ${error === undefined ? 'sent' : `FAILED: ${error.message}`}`,
          error?.hint !== undefined && hintLine(error.hint),
        ]),
        labelled('warning', warnings),
      ],
    };
  },
});
