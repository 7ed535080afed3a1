// Uploads with progress, which `fetch` doesn't tell.
import { ApiError, errorText, session } from "./api.js";
import { kEffectHeader } from "./effect.js";

/**
 * @param {string} path
 * @param {Blob} file
 * @param {{signal: AbortSignal, onprogress: (sent: number) => void}} options  `sent`: bytes; all of them: the node works
 * @returns {Promise<{text: string, effect: string | null}>} the body and the effect header of a response with status 200
 */
export function upload(path, file, { signal, onprogress }) {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    const stop = () => request.abort();
    signal.addEventListener("abort", stop);
    request.open("POST", path);
    request.setRequestHeader("Content-Type", "application/octet-stream");
    request.setRequestHeader("X-Requested-With", "console");
    if (session.csrf) request.setRequestHeader("X-Rqlite-Csrf", session.csrf);
    request.upload.addEventListener("progress", (event) => onprogress(event.loaded));
    request.addEventListener("loadend", () => signal.removeEventListener("abort", stop));
    request.addEventListener("abort", () => reject(new DOMException("aborted", "AbortError")));
    request.addEventListener("error", () =>
      reject(
        new ApiError(
          "The connection was lost before the node responded. If you use a reverse proxy, check its limit on request size.",
          0,
        ),
      ),
    );
    request.addEventListener("load", () => {
      const text = request.responseText.trim();
      const effect = request.getResponseHeader(kEffectHeader);
      if (request.status === 200) return resolve({ text, effect });
      const message = errorText(request.status, request.getResponseHeader("Content-Type"), text);
      reject(new ApiError(message, request.status, { effect }));
    });
    request.send(file);
  });
}
