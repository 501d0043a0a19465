using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The resource limits of a script. They are fixed per entry, so that all replicas abort a script at the same point.
/// </summary>
/// <param name="Instructions">
/// The budget of Lua instructions, including the cost charged for built-in functions.
/// </param>
/// <param name="Memory">The bytes of Lua memory allowed beyond the amount in use when the script starts.</param>
internal readonly record struct ScriptLimits(long Instructions, long Memory)
{
    public const long DefaultInstructions = 1_000_000_000;

    public const long DefaultMemory = 256L << 20;

    public static ScriptLimits Default { get; } = new(DefaultInstructions, DefaultMemory);

    /// <summary>The limits of an entry that states none. Older entries must keep their results.</summary>
    public static ScriptLimits DefaultIn(int version) =>
        version < GroupVersion.ScriptCosts ? Default with { Instructions = 200_000_000 } : Default;
}
