// Serves a Genkit flow. Started by `servers.py genkit PORT`, which provides the model.
import { openAICompatible } from "@genkit-ai/compat-oai";
import { expressHandler } from "@genkit-ai/express";
import express from "express";
import { genkit, z } from "genkit";

const plugin = openAICompatible({ name: "local", apiKey: "none", baseURL: process.env.OPENAI_BASE_URL });
const ai = genkit({ plugins: [plugin], model: "local/script" });
const refund = ai.defineTool(
  { name: "refund", description: "Refunds an order.", inputSchema: z.object({ order: z.number() }) },
  async ({ order }) => `refunded ${order}`,
);

// A flow has no memory of its own. This one keeps the messages of each `sessionId`.
const sessions = new Map();
const inputSchema = z.object({ question: z.string(), sessionId: z.string().optional() });
const chat = ai.defineFlow({ name: "chat", inputSchema, outputSchema: z.string() }, async ({ question, sessionId }) => {
  const response = await ai.generate({ messages: sessions.get(sessionId), prompt: question, tools: [refund] });
  if (sessionId) sessions.set(sessionId, response.messages);
  return response.text;
});

// `startFlowServer` has the same routes, but cannot listen only on loopback.
express().use(express.json()).post("/chat", expressHandler(chat)).listen(Number(process.argv[2]), "127.0.0.1");

process.stdin.on("end", () => process.exit()).resume();
