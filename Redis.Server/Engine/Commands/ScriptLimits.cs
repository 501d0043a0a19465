using Redis.Server.Engine.Formats;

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
    public const long DefaultInstructions = 1_000_000_000;

    public const long DefaultMemory = 256L << 20;

    public static ScriptLimits Default { get; } = new(DefaultInstructions, DefaultMemory, false);

    /// <summary>
    /// Whether an entry states the default values explicitly. The flag makes these limits unequal to
    /// <see cref="Default"/>, so that they are not lowered in an older group version.
    /// </summary>
    public bool IsStated { get; init; }

    /// <summary>The limits that hold in a group version. Earlier releases had a lower default.</summary>
    public ScriptLimits In(int version) =>
        version < GroupVersion.ScriptCosts && this == Default ? this with { Instructions = 200_000_000 } : this;
}
