namespace Redis.Server.Engine.Commands;

/// <summary>
/// The resource limits of a script. They are fixed per entry, so that all replicas abort a script at the same point.
/// </summary>
/// <param name="Instructions">
/// The budget of Lua instructions, including the cost charged for built-in functions.
/// </param>
/// <param name="Memory">The bytes of Lua memory allowed beyond the amount in use when the script starts.</param>
/// <param name="IsOutOfMemory">Whether the data exceeded maxmemory when the request was accepted.</param>
internal readonly record struct ScriptLimits(long Instructions, long Memory, bool IsOutOfMemory)
{
    public const long DefaultInstructions = 200_000_000;

    public const long DefaultMemory = 256L << 20;

    public static ScriptLimits Default { get; } = new(DefaultInstructions, DefaultMemory, false);
}
