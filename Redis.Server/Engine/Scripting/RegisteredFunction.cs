namespace Redis.Server.Engine.Scripting;

/// <summary>A function that a Lua library (FUNCTION LOAD) registers with redis.register_function.</summary>
internal sealed record RegisteredFunction(string Name, ScriptFlags Flags, string? Description);
