using System.Globalization;

namespace Redis.Server.Data;

/// <summary>
/// What every member of a group understands, as one number: entries, snapshots and frames between nodes. A node of an
/// older release applies the same log, so what only newer ones know is refused until all members have said that they
/// know it (<see cref="Command.Since"/>). It rises by an entry and never falls.
/// </summary>
internal static class GroupVersion
{
    /// <summary>Release 0.1.0.</summary>
    public const int Oldest = 1;

    /// <summary>Commands, options and results that Redis has got from 8.2 to 8.8.</summary>
    public const int Redis88 = 3;

    /// <summary>
    /// Results that were corrected against Redis 8.8 and Valkey 9.1: ACL rules about absent commands, options after
    /// FIELDS, HRANDFIELD, the lag of groups, IDMP and its replication, cjson's arrays, BYPOLYGON, RDB 15.
    /// </summary>
    public const int Redis88Details = 4;

    /// <summary>Streams; times of a hash's fields beside the hash in snapshots (<see cref="FieldTimes"/>).</summary>
    public const int Streams = 2;

    /// <summary>Databases besides number 0 (<see cref="Entries.DatabasePayload"/>).</summary>
    public const int Databases = 2;

    /// <summary>
    /// Following a Redis (<see cref="Entries.SourcePayload"/>) and feeding others (<see cref="Entries.FeedPayload"/>).
    /// </summary>
    public const int Replication = 2;

    /// <summary>RESTORE of what Valkey 9 or Redis 8.6 has dumped.</summary>
    public const int NewerPayloads = 2;

    /// <summary>Sets that get many members at once are made for them.</summary>
    public const int SetForms = 2;

    /// <summary>Several groups.</summary>
    public const int Shards = 2;

    /// <summary>Commands that a follower passes on although they are not about data (WAIT).</summary>
    public const int Questions = 2;

    /// <summary>Entries name the user on whose behalf they run, and scripts its name in refusals.</summary>
    public const int CallerNames = 2;

    /// <summary>Commands refuse to wait beyond the end of time.</summary>
    public const int Timeouts = 2;

    /// <summary>A client that waited gets from its first key that has something, not from the one that appeared.</summary>
    public const int FirstKeyOfWaiters = 2;

    /// <summary>LREM refuses the least of all integers, which has no opposite.</summary>
    public const int LeastCounts = 2;

    /// <summary>A cluster that would follow itself ends that (<see cref="Entries.SourceStep.LeadsBack"/>).</summary>
    public const int Loops = 3;

    /// <summary>What the followed Redis has accepted is not refused here for a limit.</summary>
    public const int SourceDecides = 3;

    /// <summary>
    /// SORT … BY … LIMIT and GEOSEARCH … COUNT keep those of equal elements that Redis keeps, and replicas are told
    /// which.
    /// </summary>
    public const int StoredTies = 3;

    /// <summary>Plain replicas are told when fields of hashes expire.</summary>
    public const int FieldTimesOfReplicas = 3;

    /// <summary>The rest of a value that comes in pieces is refused once its beginning was removed.</summary>
    public const int WholeValues = 3;

    /// <summary>Scripts pass numbers to commands in their fewest digits.</summary>
    public const int ScriptNumbers = 3;

    /// <summary>
    /// Of the scripts that EVAL brings only the last ones are kept; those from before stay until SCRIPT FLUSH.
    /// </summary>
    public const int RecentScripts = 3;

    /// <summary>
    /// A call of a function runs what it needs of its library, not all of it: fewer of the instructions that all count.
    /// </summary>
    public const int LibraryParts = 3;

    /// <summary>Scripts may ask about the node (INFO); the leader's answer is an entry.</summary>
    public const int NodeAnswers = 3;

    /// <summary>Members that never vote: an older leader would give them a vote.</summary>
    public const int Learners = 3;

    /// <summary>Groups compare what they know of each other (<see cref="Shards.ShardAgreement"/>).</summary>
    public const int ShardAgreement = 3;

    /// <summary>Every SCRIPT LOAD goes to the other groups, and SCRIPT FLUSH drops the scripts' versions.</summary>
    public const int ScriptFlushMarks = 4;

    /// <summary>Several voters are replaced in one step: an older node cannot read that configuration.</summary>
    public const int JointMembers = 3;

    /// <summary>Requests with a token, whose answers are kept (RAFT.ONCE).</summary>
    public const int Once = 3;

    /// <summary>
    /// A token is bound to the whole request and to a script's caller, any write of a script stores its answer, and a
    /// shorter once-retention applies to answers that are stored already.
    /// </summary>
    public const int StrictTokens = 4;

    /// <summary>Keys behind option words are found by parsing the options (<see cref="Command.ParsesKeys"/>).</summary>
    public const int ParsedKeys = 4;

    /// <summary>A write to a hash removes a bounded number of its expired fields.</summary>
    public const int BoundedFieldExpiry = 4;

    /// <summary>Scripts get the leader's reply to commands with <see cref="CommandTraits.NodeLocalReply"/>.</summary>
    public const int AgreedLocalReplies = 4;

    /// <summary>Nodes tell each other what the page about the cluster shows (RAFT.NODE REPORT).</summary>
    public const int Reports = 3;

    /// <summary>
    /// GEO and scripts compute and format floats without the C library (<see cref="PortableExponentials"/>), and every
    /// NaN has the same bits.
    /// </summary>
    public const int PortableMath = 4;

    /// <summary>A cluster knows when it was backed up, and takes a backup back.</summary>
    public const int Backups = 3;

    /// <summary>Snapshots say whose backups a cluster was restored from.</summary>
    public const int BackupOrigins = 4;

    /// <summary>
    /// Every node answers its own clients: entries say who asked (<see cref="Entries.NamedPayload"/>), and waits outlive a
    /// leader.
    /// </summary>
    public const int Names = 3;

    /// <summary>After an election a blocked command is served only once its node has confirmed it.</summary>
    public const int SuspendedWaits = 4;

    /// <summary>The entry of a transaction carries its watched keys (<see cref="Data.ReplicatedWatches"/>).</summary>
    public const int ReplicatedWatches = 4;

    /// <summary>Requests name their user, whose permissions are checked in log order.</summary>
    public const int OrderedRights = 4;

    /// <summary>What this program understands: release 0.3.0.</summary>
    public const int Newest = 4;
}

/// <summary>The group's version in snapshots, which a node of a release before it refuses to load.</summary>
internal sealed class GroupVersionPart(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-group-version";

    public void Save(RdbExtras extras)
    {
        if (context.Version > GroupVersion.Oldest)
        {
            extras.Add(Field,
                System.Text.Encoding.ASCII.GetBytes(context.Version.ToString(CultureInfo.InvariantCulture)));
            extras.Add(System.Text.Encoding.ASCII.GetString(RdbFile.OrderField),
                RdbFile.RefusalOfOldVersions.ToArray());
        }
    }

    public void Restore(RdbExtras extras)
    {
        int version = extras.Find(Field) is { } text
            ? int.Parse(text, CultureInfo.InvariantCulture) : GroupVersion.Oldest;
        context.Version = version <= GroupVersion.Newest
            ? version
            : throw new FormatException($"the cluster runs version {version} of its entries, and this release knows them up to {GroupVersion.Newest}: start a newer one");
    }
}
