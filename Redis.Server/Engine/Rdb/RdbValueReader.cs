using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>Where values come from, which decides what is checked and which encodings are kept.</summary>
internal enum RdbOrigin
{
    /// <summary>A checksummed file from Redis. Collections get compact encodings where they fit, as in Redis.</summary>
    Redis,

    /// <summary>
    /// A snapshot of this server: every value keeps its encoding, and a hash table keeps the order of its elements.
    /// </summary>
    Snapshot,

    /// <summary>A client's RESTORE: everything is checked.</summary>
    Client,
}

/// <summary>
/// Reads RDB-encoded values in all formats of Redis up to 8.10 and Valkey 9, except arrays and hash templates.
/// Allocation is bounded by the bytes read. An empty collection yields no value, since Redis skips it too.
/// </summary>
internal sealed class RdbValueReader(DataOptions options)
{
    private readonly ListRdbReader _lists = new(options);
    private readonly SetRdbReader _sets = new(options);
    private readonly HashRdbReader _hashes = new(options);
    private readonly SortedSetRdbReader _sortedSets = new(options);

    public RdbOrigin Origin { get; set; }

    /// <summary>The RDB version in which the values were written.</summary>
    public int Version { get; set; } = RdbFormat.Version;

    /// <summary>
    /// The group version limits the accepted formats, so that old and new members read a value alike.
    /// </summary>
    public int GroupVersion { get; set; } = Formats.GroupVersion.Newest;

    /// <inheritdoc cref="RdbReader.RestoresLayout"/>
    public bool RestoresLayout { get; set; } = true;

    /// <summary>Receives a description of each repair of the value that is being read.</summary>
    public Action<string>? Repaired { get; set; }

    public RedisValue Read(RdbInput input, RdbType type)
    {
        input.AcceptsShortBackLengths = GroupVersion >= Formats.GroupVersion.ShortBackLengths;
        return ReadByType(input, type);
    }

    private RedisValue ReadByType(RdbInput input, RdbType type) => type switch
    {
        // From type 22 on, Valkey's type numbers differ in meaning from Redis's.
        RdbType.HashMetadataPreRelease when Version >= RdbFormat.Valkey => ValueOf(_hashes.Read(input, type, Origin)),
        > RdbType.HashMetadataPreRelease when Version >= RdbFormat.Valkey => throw UnknownTypeError(input, type),
        RdbType.String => RedisValue.FromArray(input.ReadString()),
        RdbType.List or RdbType.ListZipList or RdbType.ListQuickList or RdbType.ListQuickList2 =>
            ValueOf(_lists.Read(input, type)),
        RdbType.Set or RdbType.SetIntSet or RdbType.SetListPack => ValueOf(_sets.Read(input, type, Origin)),
        RdbType.Hash or RdbType.HashListPack or RdbType.HashZipList or RdbType.HashZipMap or RdbType.HashListPackExpiry
            or RdbType.HashMetadata => ValueOf(_hashes.Read(input, type, Origin)),
        RdbType.SortedSet or RdbType.SortedSet2 or RdbType.SortedSetZipList or RdbType.SortedSetListPack =>
            ValueOf(_sortedSets.Read(input, type, Origin)),
        RdbType.StreamListPacks or RdbType.StreamListPacks2 or RdbType.StreamListPacks3 or RdbType.StreamListPacks4 =>
            ReadStream(input, type),
        RdbType.StreamListPacks5 when GroupVersion >= Formats.GroupVersion.Redis88 => ReadStream(input, type),
        RdbType.Module2 or RdbType.ModulePreRelease =>
            throw new RdbUnsupportedException($"of the module type '{RdbModuleData.NameOf(input.ReadLength())}', and this server has no modules"),
        RdbType.HashMetadataPreRelease or RdbType.HashListPackExpiryPreRelease =>
            throw new RdbUnsupportedException(
                "a hash in the form of a release candidate of Redis 7.4, which this server cannot read"),
        RdbType.Array when MayNameUnsupportedFeature(sinceVersion: 14) =>
            throw new RdbUnsupportedException("an array of Redis 8.8, which this server does not have"),
        >= RdbType.FirstHashTemplate and <= RdbType.LastHashTemplate when MayNameUnsupportedFeature(sinceVersion: 15) =>
            throw new RdbUnsupportedException("a hash with a template of Redis 8.10, which this server does not have"),
        _ => throw UnknownTypeError(input, type),
    };

    /// <summary>
    /// Whether an error message may name an unsupported feature that RDB version <paramref name="sinceVersion"/>
    /// introduced. A script can store the message in a key, so all members must produce the same text. Older releases
    /// of this server report only an unknown type. The feature is therefore named only once the group version shows
    /// that all members name it.
    /// </summary>
    public bool MayNameUnsupportedFeature(int sinceVersion) =>
        Version >= sinceVersion && Version < RdbFormat.Valkey && GroupVersion >= Formats.GroupVersion.Redis88Details;

    private RedisValue ReadStream(RdbInput input, RdbType type)
    {
        bool mayRepair = Origin == RdbOrigin.Snapshot && GroupVersion >= Formats.GroupVersion.WholeSnapshots;
        StreamValue stream = StreamRdb.Read(input, type, GroupVersion, mayRepair, out StreamFaults faults);
        if ((faults & StreamFaults.PendingLists) != 0)
            Repaired?.Invoke("its consumers' pending entries have been corrected to match those of their group");

        if ((faults & StreamFaults.EmptyNodes) != 0)
        {
            // A member must equal those that have not loaded this file, so it keeps the nodes until StateAlignment.
            if (!RestoresLayout)
                stream.Align(options, GroupVersion);
            Repaired?.Invoke("it has empty blocks, which are removed at group version 10, and loses no entry");
        }

        bool isFromLog = Origin == RdbOrigin.Client || !RestoresLayout;
        if (isFromLog)
            stream.Repair(GroupVersion);
        return new RedisValue(stream);
    }

    private static RedisValue ValueOf(RedisObject? value) => value is { Count: > 0 } ? new RedisValue(value) : default;

    /// <summary>
    /// Creates the error for an unknown type. New RDB versions never change the encodings of existing types, so a file
    /// of a newer version is accepted unless it contains an unknown type.
    /// </summary>
    private RdbFormatException UnknownTypeError(RdbInput input, RdbType type) =>
        RdbFormat.IsKnown(Version, GroupVersion)
        ? input.CorruptionError($"Unknown value type {(byte)type}")
        : new RdbUnsupportedException($"of type {(byte)type} of RDB version {Version}, which this server does not know");
}
