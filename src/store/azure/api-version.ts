/**
 * Selects the API version of requests. The SDK always sends its newest version, which Azure Stack Hub,
 * national clouds and regions that have not been updated yet reject.
 * https://learn.microsoft.com/rest/api/storageservices/previous-azure-storage-service-versions
 */
import { newPipeline, type Pipeline, type StoragePipelineOptions } from '@azure/storage-blob';

/** Azure Stack Hub has supported this version since update 2301. */
const BASE_API_VERSION = '2020-10-02';
/** The first version with the Cold access tier. */
const COLD_TIER_API_VERSION = '2021-12-02';

type Factory = Pipeline['factories'][number];

export function versionFor(accessTier: string | undefined): string {
  return accessTier?.toLowerCase() === 'cold' ? COLD_TIER_API_VERSION : BASE_API_VERSION;
}

/** Sets the version before the SDK signs a request, because the signature covers it. */
export function pipelineFor(credential: Parameters<typeof newPipeline>[0], version: string, options: StoragePipelineOptions): Pipeline {
  const pipeline = newPipeline(credential, options);
  const factory: Factory = {
    create: (next) => ({
      sendRequest(request) {
        request.headers.set('x-ms-version', version);
        return next.sendRequest(request);
      },
    }),
  };
  pipeline.factories.push(factory);
  return pipeline;
}
