"""Serves an agent whose tool `refund` may need approval. Usage: approvals.py NAME:POLICY PORT

The policy is `asks`, `runs`, or one that only this framework has. Each run of the tool adds a line to the file `paid`.
The model is that of servers.py.
"""

import os
import sys

from servers import HOST, run_node, serve, start_model

NAME, POLICY = sys.argv[1].split(":")
ASKS = POLICY == "asks"


def refund(order: int) -> str:
    """Refunds an order."""
    with open("paid", "a") as file:
        print(order, file=file)
    return f"refunded {order}"


def ai_sdk(port):
    os.environ["TOOL_APPROVAL"] = {"asks": "user-approval", "runs": "not-applicable"}.get(POLICY, POLICY)
    run_node("ai_sdk.mjs", port)


def ag_ui(port):
    from fastapi import FastAPI, Request
    from pydantic_ai import Agent, DeferredToolRequests, Tool
    from pydantic_ai.ui.ag_ui import AGUIAdapter

    tools = [Tool(refund, requires_approval=ASKS)]
    app, agent = FastAPI(), Agent("openai-chat:script", tools=tools, output_type=[str, DeferredToolRequests])

    @app.post("/agui")
    async def run_agent(request: Request):
        return await AGUIAdapter.dispatch_request(request, agent=agent)

    serve(app, port)


def agno(port):
    from agno.agent import Agent
    from agno.db.sqlite import SqliteDb
    from agno.models.openai import OpenAIChat
    from agno.os import AgentOS
    from agno.tools import tool

    model, tools = OpenAIChat(id="script"), [tool(requires_confirmation=ASKS)(refund)]
    agent = Agent(name="Support", model=model, db=SqliteDb(db_file="agno.db"), tools=tools, telemetry=False)
    serve(AgentOS(agents=[agent], telemetry=False).get_app(), port)


def langgraph(port):
    """The routes are those of LangGraph's server, which needs more packages."""
    from uuid import uuid4

    from fastapi import FastAPI
    from langchain.agents import create_agent
    from langchain.agents.middleware import HumanInTheLoopMiddleware
    from langchain_openai import ChatOpenAI
    from langgraph.checkpoint.memory import InMemorySaver

    graph = create_agent(
        ChatOpenAI(model="script", use_responses_api=False),
        tools=[refund],
        checkpointer=InMemorySaver(),
        interrupt_before=["tools"] if ASKS else None,
        middleware=[HumanInTheLoopMiddleware({"refund": True})] if POLICY == "middleware" else [],
    )
    app = FastAPI()

    @app.post("/threads")
    def open_thread():
        return {"thread_id": str(uuid4())}

    @app.post("/threads/{thread}/runs/wait")
    def run(thread: str, body: dict):
        return graph.invoke(body["input"], {"configurable": {"thread_id": thread}})

    serve(app, port)


def adk_agent():
    from google.adk.agents import LlmAgent
    from google.adk.models import BaseLlm, LlmResponse
    from google.adk.tools import FunctionTool
    from google.genai import types

    class Model(BaseLlm):
        async def generate_content_async(self, llm_request, stream=False):
            last = llm_request.contents[-1].parts[0]
            part = types.Part(text=last.text or "The order is refunded.")
            if "refund" in (last.text or ""):
                part = types.Part.from_function_call(name="refund", args={"order": 7})
            yield LlmResponse(content=types.Content(role="model", parts=[part]))

    tools = [FunctionTool(refund, require_confirmation=ASKS)]
    return LlmAgent(name="support", model=Model(model="script"), tools=tools)


def adk(port):
    from google.adk.cli.fast_api import get_fast_api_app
    from google.adk.cli.utils.base_agent_loader import BaseAgentLoader

    class Loader(BaseAgentLoader):
        def load_agent(self, agent_name):
            return adk_agent()

        def list_agents(self):
            return ["support"]

    serve(get_fast_api_app(agents_dir=".", agent_loader=Loader(), web=False, use_local_storage=False), port)


def adk_a2a(port):
    from google.adk.a2a.utils.agent_to_a2a import to_a2a

    serve(to_a2a(adk_agent(), host=HOST, port=port), port)


start_model()
globals()[NAME.replace("-", "_")](int(sys.argv[2]))
