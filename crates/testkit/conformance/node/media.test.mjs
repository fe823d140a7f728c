// Images, audio and moderation by the official OpenAI SDK for Node, over the models of `tidegate dev`.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { after, before, describe, test } from "node:test";
import * as openai7 from "openai";
import * as openai6 from "openai-6";
import { Edge } from "./edge.mjs";

const TEXT = "High water at Aberdeen is at seven.";
const SPEECH = { model: "tidal/siren-tts", input: TEXT, voice: "alloy", response_format: "wav" };
const IMAGE = { model: "tidal/canvas-image", prompt: "A lighthouse" };

let edge;
before(async () => {
  edge = await Edge.start();
});
after(() => edge.stop());

for (const [version, { default: OpenAI, toFile }] of [
  [7, openai7],
  [6, openai6],
]) {
  describe(`openai ${version}`, () => {
    const client = () => new OpenAI({ baseURL: edge.v1, apiKey: edge.key, maxRetries: 0 });

    test("speech is transcribed and translated", async () => {
      const { audio } = client();
      const file = await toFile(await audio.speech.create(SPEECH), "speech.wav");
      const heard = { model: "tidal/sounder", file, provider: { only: ["brightwater"] } };
      const transcript = await audio.transcriptions.create(heard);
      assert.deepEqual([transcript.text, transcript.usage.cost], [TEXT, 0.0003]);
      assert.equal(await audio.translations.create({ ...heard, response_format: "text" }), `${TEXT}\n`);
      let streamed = "";
      for await (const event of await audio.transcriptions.create({ ...heard, stream: true })) streamed += event.delta ?? "";
      assert.equal(streamed, TEXT);
    });

    for (const [provider, cost] of [
      ["brightwater", 0.04],
      ["gulfstream", 0.036],
    ]) {
      test(`an image of ${provider} is generated and edited`, async () => {
        const { images } = client();
        const request = { ...IMAGE, provider: { only: [provider] } };
        const made = await images.generate(request);
        assert.equal(made.usage.cost, cost);
        const image = await toFile(Buffer.from(made.data[0].b64_json, "base64"), "made.png");
        let last;
        for await (last of await images.edit({ ...request, image: [image], stream: true, partial_images: 1 }));
        assert.deepEqual([last.type, last.b64_json, last.usage.cost], ["image_edit.completed", made.data[0].b64_json, cost]);
      });
    }

    test("moderation", async () => {
      const { results } = await client().moderations.create({ model: "tidal/lookout", input: "We attack at dawn." });
      assert.equal(results[0].flagged, true);
    });
  });
}

test("over HTTP/2, broken audio resets its stream and whole audio does not", async () => {
  const session = connect(edge.https);
  const speak = () => {
    const stream = session.request({ ":method": "POST", ":path": "/v1/audio/speech", authorization: `Bearer ${edge.key}` });
    return once(stream.end(JSON.stringify(SPEECH)).resume(), "close");
  };
  try {
    await speak();
    await edge.fault("cut");
    await assert.rejects(speak(), { code: "ERR_HTTP2_STREAM_ERROR" });
  } finally {
    session.close();
  }
});
