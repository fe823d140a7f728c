# A LiteLLM configuration whose providers are the stand-ins of `stand_ins.py`.
model_list:
  - model_name: gpt-4o
    litellm_params:
      model: openai/gpt-4o
      api_base: os.environ/FIRST_BASE
      api_key: os.environ/FIRST_KEY
    model_info:
      access_groups: [premium]
  - model_name: claude
    litellm_params:
      model: anthropic/claude-sonnet-4-6
      api_base: os.environ/ANTHROPIC_STAND_IN
      api_key: os.environ/SECOND_KEY
    model_info:
      access_groups: [premium]
  - model_name: gemini
    litellm_params:
      model: gemini/gemini-2.5-flash
      api_base: os.environ/GEMINI_STAND_IN
      api_key: os.environ/SECOND_KEY
  - model_name: team/llama
    litellm_params:
      model: hosted_vllm/meta-llama/Llama-3.3-70B-Instruct
      litellm_credential_name: own
      input_cost_per_token: 2e-7
      output_cost_per_token: 0.0000006
      rpm: 600
  - model_name: House Writer (EU)
    litellm_params:
      model: openai/writer
      base_url: os.environ/OWN_BASE
      api_key: os.environ/SECOND_KEY
      extra_body: { chat_template_kwargs: { enable_thinking: false } }
      input_cost_per_token: 2e-7
      output_cost_per_token: 0.0000006
  - model_name: embedder
    litellm_params:
      model: text-embedding-3-small
      api_base: os.environ/FIRST_BASE
      api_key: os.environ/FIRST_KEY
  - model_name: flaky
    litellm_params:
      model: openai/always-down
      api_base: os.environ/FIRST_BASE
      api_key: os.environ/FIRST_KEY
  - model_name: groq/*
    litellm_params:
      model: groq/*
      api_base: os.environ/FIRST_BASE
      api_key: os.environ/SECOND_KEY

credential_list:
  - credential_name: own
    credential_info: {}
    credential_values:
      api_base: os.environ/OWN_BASE
      api_key: literal-provider-secret

router_settings:
  num_retries: 0
  fallbacks: [{flaky: [team/llama]}]
  model_group_alias: {gpt-4: gpt-4o}

litellm_settings:
  drop_params: True

general_settings:
  master_key: os.environ/MASTER_KEY
