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
/// <remarks>
/// An entry that has no header with limits gets the defaults. The default number of instructions depends on the group
/// version, because older entries must keep their results:
/// <code>
/// the entry         before ScriptCosts    from ScriptCosts on
/// has no header     200 million           1 billion
/// states a limit    that limit            that limit
/// </code>
/// </remarks>
internal readonly record struct ScriptLimits(long Instructions, long Memory, bool IsOutOfMemory)
{
    public const long DefaultInstructions = 1_000_000_000;

    public const long DefaultMemory = 256L << 20;

    /// <summary>The <see cref="SlotRevision"/> of a request that follows one for a moving or moved slot.</summary>
    public const long NoSlotRevision = -1;

    /// <summary>The limits of an entry that states none.</summary>
    public static ScriptLimits Default { get; } = new(DefaultInstructions, DefaultMemory, false);

    /// <summary>
    /// Whether the entry's header states limits that happen to equal the defaults. Only the record's generated equality
    /// reads this flag: it makes the limits unequal to <c>Default</c>, so that <c>In</c> does not lower them.
    /// </summary>
    public bool IsStated { get; init; }

    /// <summary>Whether the client takes all shard groups for one server, so that KEYS would mislead it.</summary>
    public bool SpansGroups { get; init; }

    /// <summary>Whether fewer than min-replicas-to-write replicas were up when the request was accepted.</summary>
    public bool LacksReplicas { get; init; }

    /// <summary>Whether the node was full, and the sender will release the token, as the proxy does.</summary>
    public bool ReleasesToken { get; init; }

    /// <summary>
    /// For a request that follows unanswered ones, the revision of the slots by which all were routed; else 0. If a
    /// slot has begun to move since, an earlier request may have been refused, and this one must not overtake it.
    /// </summary>
    public long SlotRevision { get; init; }

    /// <summary>The limits to enforce in a group version, as in the table above.</summary>
    public ScriptLimits In(int version) =>
        version < GroupVersion.ScriptCosts && this == Default ? this with { Instructions = 200_000_000 } : this;
}
