/** What S3, Google and Azure provide to the code that reads from all of them. */
import type { Readable } from 'node:stream';
import type { Calls, CallSettings } from '../calls.ts';
import type { Diagnosis } from '../faults.ts';
import type { Range } from '../types.ts';

export interface GetRequest {
  readonly key: string;
  readonly version: string | undefined;
  /** Undefined for the entire object. */
  readonly range: Range | undefined;
  readonly ifMatch: string | undefined;
}

export interface GetResponse {
  readonly body: Readable;
  readonly etag: string | undefined;
  readonly contentLength: number | undefined;
  readonly contentRange: string | undefined;
}

export interface ObjectSource extends Omit<Calls, 'call'> {
  /** Calls the store. The signal and the deadline apply until the headers have arrived. */
  request(request: GetRequest, settings: CallSettings): Promise<GetResponse>;
  isListed(key: string, signal: AbortSignal): Promise<boolean>;
  /** Classifies an error of a body. */
  diagnose(error: unknown): Diagnosis;
}
