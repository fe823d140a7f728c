// Runs an SDK's own tool loop for each case on standard input, and prints the answers. `python/sdk/test_agent_loops.py` calls it.

import { json } from "node:stream/consumers";

import Anthropic from "@anthropic-ai/sdk";
import { betaTool } from "@anthropic-ai/sdk/helpers/beta/json-schema";
import { GoogleGenAI } from "@google/genai";
import OpenAI from "openai";

const [url, apiKey] = process.argv.slice(2);
const tool = { name: "tide", description: "Reads one level." };
const schema = { type: "object", properties: { number: { type: "integer" } }, required: ["number"] };
const level = ({ number }) => `level-${number}-read`;

const loops = {
  async anthropic({ model, prompt }) {
    const tools = [betaTool({ ...tool, inputSchema: schema, run: level })];
    const messages = [{ role: "user", content: prompt }];
    const last = await new Anthropic({ baseURL: url, apiKey }).beta.messages.toolRunner({ model, max_tokens: 4000, tools, messages });
    return last.content.at(-1).text;
  },

  openai({ model, prompt }) {
    const tools = [{ type: "function", function: { ...tool, parameters: schema, parse: JSON.parse, function: level } }];
    const messages = [{ role: "user", content: prompt }];
    return new OpenAI({ baseURL: `${url}/v1`, apiKey }).chat.completions.runTools({ model, tools, messages }).finalContent();
  },

  async google({ model, prompt }) {
    const callable = {
      tool: async () => ({ functionDeclarations: [{ ...tool, parametersJsonSchema: schema }] }),
      callTool: async (calls) => calls.map(({ id, name, args }) => ({ functionResponse: { id, name, response: { output: level(args) } } })),
    };
    const client = new GoogleGenAI({ apiKey, httpOptions: { baseUrl: url } });
    return (await client.models.generateContent({ model, contents: prompt, config: { tools: [callable] } })).text;
  },
};

const answers = [];
for (const one of await json(process.stdin)) {
  answers.push(await loops[one.client](one).then(String, String));
}
console.log(JSON.stringify(answers));
