/** Calls a bucket through the AWS SDK. */
import type { $Command, S3ClientResolvedConfig, ServiceInputTypes, ServiceOutputTypes } from '@aws-sdk/client-s3';
import type { BucketConfig } from '../../config/types.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { createCalls, type Calls, type CallSettings, type Target } from '../calls.ts';
import type { Diagnosis } from '../faults.ts';
import type { Clients } from './client.ts';
import { diagnose } from './faults.ts';
import { describeGoogleFault } from './google/hints.ts';
import { describeFault } from './hints.ts';
import { type Features, type Service, WRONG_STYLE } from './service-features.ts';

export type Send = <Input extends ServiceInputTypes, Output extends ServiceOutputTypes>(
  command: $Command<Input, Output, S3ClientResolvedConfig, ServiceInputTypes, ServiceOutputTypes>,
) => Promise<Output>;

export type Attempt<T> = (send: Send, service: Service, signal: AbortSignal) => Promise<T>;

interface S3Settings extends CallSettings {
  /** The features that the request uses. If the service rejects one, the retry omits it. */
  readonly uses?: Features;
  /** Set for HEAD requests. Their errors have only a status, so another call must determine the cause. */
  readonly bodyless?: boolean;
}

export interface S3Calls extends Omit<Calls, 'call'> {
  call<T>(what: string, attempt: Attempt<T>, settings: S3Settings): Promise<T>;
}

/**
 * After a rotation, the old access keys are unknown, expired or produce wrong signatures, and their files may already
 * contain the new keys.
 */
const MAX_RENEWALS = 2;

/** @param explain a cheap call whose errors have a body */
export function createS3Calls(config: BucketConfig, clients: Clients, target: Target, explain: Attempt<unknown>): S3Calls {
  async function send<T>(attempt: Attempt<T>, signal: AbortSignal): Promise<T> {
    const { client, service } = await clients.current();
    const sendCommand: Send = async (command) => {
      const output = await client.send(command, { abortSignal: signal });
      if (output.$metadata.requestId === undefined) service.mayIgnoreCondition = true;
      return output;
    };
    return attempt(sendCommand, service, signal);
  }

  /** Without a body, expired access keys, a wrong host name and a missing permission look the same. */
  async function refineDiagnosis(diagnosis: Diagnosis, { bodyless, signal }: S3Settings): Promise<Diagnosis> {
    const isAmbiguous = (diagnosis.status === 400 || diagnosis.status === 403) && diagnosis.fault !== 'clock';
    if (bodyless !== true || !isAmbiguous) return diagnosis;
    try {
      await raceTimeout(config.requestTimeoutMs, signal, (inner) => send(explain, inner));
      return diagnosis;
    } catch (error) {
      signal.throwIfAborted();
      const explanation = diagnose(error);
      return explanation.fault === 'transient' ? diagnosis : explanation;
    }
  }

  const calls = createCalls<S3Settings>(target, {
    async diagnose(error, settings) {
      const diagnosis = await refineDiagnosis(diagnose(error), settings);
      if (clients.last().service?.learn(diagnosis, settings.uses ?? {}) === true) return undefined;
      // Only uploads use optional features.
      return { ...diagnosis, isUpload: settings.uses !== undefined };
    },
    corrector() {
      let renewals = 0;
      let hasMoved = false;
      let hasRestyled = false;
      return ({ fault, region, code, message }) => {
        if (fault === 'login' && renewals++ < MAX_RENEWALS) clients.renew();
        else if (fault === 'region' && region !== undefined && !hasMoved) {
          hasMoved = true;
          clients.moveTo(region);
        } else if (WRONG_STYLE.test(code) || WRONG_STYLE.test(message)) {
          // A concurrent call may have changed the addressing style since this request was sent.
          if (hasRestyled) return false;
          hasRestyled = true;
        } else {
          // The SDK would correct the clock skew for the next call, but backups are named after this host's clock.
          if (fault === 'clock') clients.renew();
          return false;
        }
        return true;
      };
    },
    describeFault(diagnosis, response) {
      const used = clients.last().config;
      return used.type === 'gs' ? describeGoogleFault(used, diagnosis, response) : describeFault(used, diagnosis, response);
    },
    route: () => clients.route(),
  });
  return { ...calls, call: (what, attempt, settings) => calls.call(what, (signal) => send(attempt, signal), settings) };
}
