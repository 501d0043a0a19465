namespace Redis.Server.Modules.Sharding;

/// <summary>The kinds of the module's log entries. The numbers are stored in the log and sent between groups.</summary>
internal enum ShardAction : byte
{
    /// <summary>Gives a new cluster its slots.</summary>
    Bootstrap = 1,

    /// <summary>Adds a group to the table.</summary>
    Add = 2,

    /// <summary>Sets a group's node list.</summary>
    Nodes = 3,

    /// <summary>Replaces the table.</summary>
    Replace = 4,

    /// <summary>Locks keys against writes while they are sent.</summary>
    Lock = 5,

    /// <summary>Deletes locked keys that the target has imported.</summary>
    Moved = 6,

    /// <summary>Unlocks keys whose import has failed, or has an unknown outcome.</summary>
    Release = 7,

    /// <summary>Stores keys from another group.</summary>
    Import = 8,

    /// <summary>Records that unlocked keys are being copied to the target.</summary>
    BeginCopy = 9,

    /// <summary>Replaces the table, unless the slots have changed since the sender read them.</summary>
    ReplaceIf = 10,

    /// <summary>Delivers messages published in another group.</summary>
    Published = 11,

    /// <summary>Merges another group's users, libraries and scripts by their timestamps, as in release 0.2.0.</summary>
    Gossip = 12,

    /// <summary>Merges another group's table.</summary>
    Table = 13,

    /// <summary>Gives a restored group its new id.</summary>
    AssignSuccessorId = 14,

    /// <summary>
    /// Clears the <see cref="Fence"/>, so that the group serves requests again. This and all following kinds need group
    /// version 4.
    /// </summary>
    Resume = 15,

    /// <summary>Applies changes that the coordinator has ordered.</summary>
    Sync = 16,

    /// <summary>Adds a joining group's users, libraries and scripts to the coordinator's.</summary>
    Merge = 17,

    /// <summary>Makes this group the coordinator, which begins a new epoch (a coordinator's term).</summary>
    TakeOver = 18,

    /// <summary>Makes another group the coordinator, without beginning a new epoch.</summary>
    HandOver = 19,

    /// <summary>Switches to <see cref="Gossip"/>. Only releases 0.3.0 to 0.5.0 wrote this.</summary>
    BeginGossip = 20,

    /// <summary>
    /// Records that this group has caught up with all other groups. It may have lacked changes before, for example
    /// because an operator forced it to serve its slots.
    /// </summary>
    CaughtUp = 21,

    /// <summary>Lets this group's metadata replace that of a group from which it has diverged.</summary>
    Supersede = 22,
}
