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

    /// <summary>Whether the operator has chosen the default number of instructions, so that it always holds.</summary>
    public bool IsDefaultChosen { get; init; }

    /// <summary>The limits for the values of the two options. Without a chosen limit, instructions is 0.</summary>
    public static ScriptLimits OfOptions(long instructions, long memory) =>
        new(instructions == 0 ? DefaultInstructions : instructions, memory)
        {
            IsDefaultChosen = instructions == DefaultInstructions,
        };

    /// <summary>Whether a script that has written runs to its end, because stopping would leave it half done.</summary>
    public bool SparesWriters(int version) =>
        version >= GroupVersion.WholeRequests && Instructions == DefaultInstructions && !IsDefaultChosen;

    /// <summary>The limits of an entry that states none. Older entries must keep their results.</summary>
    public static ScriptLimits DefaultIn(int version) =>
        version < GroupVersion.ScriptCosts ? Default with { Instructions = 200_000_000 } : Default;
}
