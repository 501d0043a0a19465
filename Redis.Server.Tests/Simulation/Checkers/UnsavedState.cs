using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Frontend.Loading;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// All that an engine can reach and that a snapshot need not preserve. Any other field must be equal after a save and
/// a load, so a new one is either saved or gets its reason here.
/// </summary>
internal static class UnsavedState
{
    private static readonly (string Reason, Type[] Types)[] ByType =
    [
        ("Code, which the same release has everywhere", [typeof(Delegate), typeof(CommandTable), typeof(AclRules)]),
        ("Buffers and locks, which carry nothing from one request to the next",
            [typeof(RequestParser), typeof(RespWriter), typeof(Lock)]),
        ("No snapshot is taken while a copy arrives", [typeof(IncomingCopy)]),
        ("A node's clients, which an entry can only write to", [typeof(NodeObservers), typeof(IWaiterReplies)]),
    ];

    /// <summary>
    /// Each line is the name of a type, followed by those of its fields. These hold data, so each field below them
    /// needs a reason of its own (<see cref="FieldCoverage"/>).
    /// </summary>
    private static readonly (string Reason, string[] Lines)[] WithContent =
    [
        ("Layout in memory. EngineGraph compares the content instead, in the order that commands see",
        [
            "ChunkedEntries _pages _pageCount _pageBits _chunkCount _chunkSlots _nominalCapacity",
            "HashTable _buckets _newBuckets _migratedBuckets", "HashExpiryHeap _slots",
            "KeyTable _records _slots", "ExpiryHeap _chunks _capacity", "RedisValue _data _bits",
            "ElementBlocks _blocks _indexCount _current _lastEvacuated _firstEmptied _firstVacant _vacantCount _hashes",
            "ElementBlocks FreedBytes", "ScoreTree _root members", "ExpiryTable _times",
            "HashValue _pack _table _imitatedTable", "ListPack _array _start _capacity",
            "IntSet _array _start _capacity", "QuickList _head _tail _isInRecord", "QuickListNode Previous Next",
            "IdTable _pages _first _end", "StreamValue _blocks", "StreamGroup _consumersByNumber _freeNumbers",
            "StreamConsumer Number", "Delivery Consumer", "Keyspace Position", "AttachedParts _parts",
            "StoredReplies _blocks _oldestBlock _newestBlock Count", "ExpiringBytes _bytesByTime _times",
            "NameTable _pages",
        ]),
        ("Indexes that are built on first use. EngineGraph builds and compares them",
            ["StreamGroup _deliveryOrder", "StreamProducers _producers", "DeliveryOrder _entries memory"]),
        ("Parts of the layout above, whose content is compared with their owner's",
        [
            "Entry Hash Item Next", "KeyedValue Key Value", "Element Address Value", "ElementAddress _block _offset",
            "Item At Entry", "KeyEntry ExpirySlot _location", "OutOfLineValues _chunks _count _free",
            "OutOfLineValue Counted KeyIndex Name Record Value", "Page Count _firstEntry _ids _values",
            "ScoreTreeNode Count", "ScoreTreeBranch _children _lowerBounds _size _sizes", "ScoreEntry Member Score",
            "ScoreTreeLeaf Next Previous _entries members", "ScoredAddress Address Score",
            "StoredReplyBlock Bytes Count ExpiresAt Length _slots", "KeySize Bytes Discount",
            "PackedExpiries _array _count _digits _hash _lastFound _start", "LongKeyHashes _blocks",
        ]),
        ("Allocators and capacities within that layout, which decide only where bytes lie and the nominal sizes",
        [
            "Block Bytes FreedBytes Length Next", "TableShape _bits",
            "NodeBlocks ReusesNodes SavesMemory UnusedBytes _currentBlock _nextOffset _spareBlock _spareNode nodes",
            "RecordArena AddedBytes FreedBytes UsedBytes _awaitsEvacuation _blockCount _blocks _blocksToEvacuate",
            "RecordArena _endAddress _evacuationCursor _freeLists _freeUnits _maxBlocks _nextAddress _nonEmptyLists",
            "RecordArena _pendingFrees _spareBlocks _totalUnits _unusedBlockIndexes", "OutOfLineValue NominalBytes",
        ]),
    ];

    /// <summary>These reasons also hold for everything below the field.</summary>
    private static readonly (string Reason, string[] Lines)[] ByName =
    [
        ("Capacity, which only INFO and the nominal sizes show. A script gets the leader's reply to INFO",
        [
            "KeyTable _keepsBuffersTight _countAtLastRepack", "QuickList _totalCapacity",
            "QuickListNode AccountedCapacity", "StreamValue _nodeBytes _unfreeableExcess", "MemoryCounter Bytes",
            "IdTable _bytes", "StoredReplies _memoryBytes", "Databases _bytesToDefragment ShrinksValues",
            "MemoryBudget _allocator", "HashValue _imitatedCapacity",
        ]),
        ("Describes released replies, which no request finds and no snapshot has",
            ["StoredReplyBlock _released LiveBytes LiveCount", "StoredReplies _releasedBytes"]),
        ("Which file was loaded. Only the recovery of a cluster reads it", ["BackupOrigins _loadedFrom"]),
        ("Copy-on-write for a snapshot or a digest that is under way",
        [
            "Databases FrozenStrings FrozenDigestStrings", "Keyspace _snapshot _digest SnapshotEpoch",
            "ElementTable _views", "QuickListNode _isShared", "IdTable Generation", "StreamNode _generation",
            "KeyEntry SnapshotEpoch", "Page CreatedInGeneration",
        ]),
        ("Caches, and bounds that only save work",
        [
            "AclRights _rules", "SubscriberCounts _saved", "ReplicatedWatches _nextDeadline",
            "ScriptCache _lookupCache _digestCache", "CachedScript Compiled IsInferredReadOnly",
            "FunctionLibrary Compiled Parts PartBytes", "Reservations _byKey", "MemberPack _index _position",
            "StreamGroup LastDeliveredBookmark", "StreamValue _removedNodeCount", "Databases _expiryTree",
            "StoredReplies _filter _nextFilter _rebuiltBlocks _rebuildSlot _tokensSinceStep", "MemoryBudget _limits",
            "KeyTable _prefetched", "CommandRunner Prefetcher", "RequestDecoder _callers",
        ]),
        ("Lua's state, on which no script's result depends (ScriptHistoryProperties)", ["Scripts _engine _compiled"]),
        ("Counters of which only the order matters, which is compared",
            ["ScriptCache _uses", "CachedScript LastUse LruNode", "Reservations _sequence", "Reservation Sequence"]),
        ("Buffers with unused space. StateDigest has their content",
            ["RecentChanges _hashes _indexes", "PendingChanges _bytes"]),
        ("Belongs to the running request, and is set again before the next one reads it",
        [
            "CommandContext _request Keyspace", "CommandRunner _runningPayload _runningHasToken IsUndecided",
            "EngineStep _random _microseconds _isSeeded _seed Entry IsApplying", "BlockingCommands SessionId IsWaiting",
            "OnceExecutor _bufferLimit _changedKeysAtBegin _hasScriptWritten _hadSpaceAtBegin _hasOutgrownLimit",
            "RequestMemoryCheck IsFull",
            "Databases _modifiedKeyspaces", "Keyspace _isRegisteredForEndEntry", "Scripts Monitor",
            "MemoryBudget _heapLeft _dataLeft _resultBytes", "PayloadCommands _keys",
            "Databases ExpiryCutoff SawExpiredKey", "SlotGuard LastRefusal HasChangedMetadata _request",
            "ChunkCommands _found",
        ]),
        ("Counters that are only compared with their own earlier value, or seed the random numbers of reads",
            ["Databases ChangedKeys", "EngineStep EntriesBegun _reads"]),
        ("Decides only what a leader proposes, and when",
        [
            "BlockedClients _lastWakeCheck", "Databases Usage HasLoadedFrequencies", "KeyEntry _accessHigh _accessLow",
        ]),
        ("An index that is built gradually. An entry completes it, and sorts what it finds there", ["Keyspace Slots"]),
        ("Describes the copy that is arriving, during which no snapshot is taken", ["RestoreState _id _progress"]),
        ("Includes the watches of one node's clients. The replicated ones are compared in ReplicatedWatches",
            ["Keyspace _watched", "Databases Watchers"]),
        ("Statistics of one node",
        [
            "Keyspace ExpiredKeys ExpiredFields ActivelyExpired Hits Misses", "Databases EvictedKeys LazilyFreed",
            "Databases Writes", "ScriptCache _evicted", "CommandRunner BookkeepingEntries",
        ]),
        ("What one node has seen, or keeps for its clients and its Redis replicas",
        [
            "Databases Observer", "EngineStep Effects", "Databases Journal",
            "ClusterOrigins _ids",
            "ReplicaFeed _offsets _effects", "Backlog _chunks _readers First", "BackupTimes _beganAt _scheduledAt",
            "ShardState Changes Refusal", "PublishedMessages _buffer _bytes _firstRetained",
            "PopReplyStore _sources _index", "PopReplies _commands",
        ]),
        ("Its user, error and timer only decide whether a waiter is served. EngineGraph compares the rest",
            ["Reservation waiter"]),
    ];

    /// <summary>Fields that are compared, but that no generated log varies. "*" stands for all of a type.</summary>
    private static readonly (string Reason, string[] Lines)[] Ungenerated =
    [
        ("Has its initial value again when a request ends",
        [
            "BlockedClients _readyKeys", "BlockingCommands Reserving _wakingKey", "EngineStep IsAbandoned",
            "ChangeStream _isInEntry _needsReopen", "PendingChanges HasReset _end _readAt",
            "Databases Clock IsNoTouch RerunCutoff Past", "KeyTable _measuredCount _modifiedSlots",
            "RecentChanges _isInRecordedEntry", "ReplicatedWatches _changed", "DataReplacement IsApplyingUpstream",
            "ElementBlocks Recycled", "ReplicatedUsers TimeOfChange", "OnceExecutor _localParts",
        ]),
        ("Varies only in objects outside the state: frozen views, removed scripts and dropped or local watches",
        [
            "ElementTable _frozen", "ExpiryTable _frozenEarliest", "CachedScript _isRemoved",
            "WatchSet EarliestExpiry _isDirty _sent _confirmed _carried _brokenAt",
        ]),
        ("Options, which a snapshot stores with the codec of their entry", ["DataOptions *", "ChangeStreamOptions *"]),
        ("Needs whole nodes, whose simulators make the same comparison",
        [
            "AppliedProposals _sessions", "GroupOptionState Overrides _configurations", "OnceWaiter Version",
            "ReplicatedState FeedsReplicas Majority Slots", "State Members Memory OfMajority OfSmallest",
            "ReplicatedState IsUnwrittenSincePromotion", "ExactCopy *", "PromotionState *", "StreamPosition *",
            "ArchiveCheckpoint *", "LogPoint *", "EntryId *", "BackupOrigins *", "BackupTimes *", "RestoreState *",
            "Backlog *", "ReplicaFeed *", "ReplicationSource *", "Coordination *", "MetadataPosition *", "Imports *",
            "MovingKeys *", "PublishedMessages *", "ShardState *", "SharedItems *", "MemberPasswords *",
        ]),
        ("Statistics, which the compared engines lack", ["CommandRunner _meter", "TransactionRunner meter"]),
    ];

    private static readonly HashSet<string> ContentNames = NamesIn(WithContent);
    private static readonly HashSet<string> ExemptNames = NamesIn([.. WithContent, .. ByName]);
    private static readonly HashSet<string> UngeneratedNames = NamesIn(Ungenerated);

    /// <summary>The fields, in the form <c>Class.Field</c>.</summary>
    public static IEnumerable<string> Names => ExemptNames.Concat(UngeneratedNames.Where(name => name[^1] != '*'));

    public static bool Includes(Type type, string name) => ExemptNames.Contains(WithoutArity(name))
        || ByType.SelectMany(row => row.Types).Any(listed => listed.IsAssignableFrom(type));

    public static bool HoldsContent(string name) => ContentNames.Contains(WithoutArity(name));

    public static bool IsUngenerated(string name) =>
        UngeneratedNames.Contains(WithoutArity(name)) || UngeneratedNames.Contains($"{name.Split('.')[0]}.*");

    private static string WithoutArity(string name) => name.Replace("`1", "", StringComparison.Ordinal);

    private static HashSet<string> NamesIn((string Reason, string[] Lines)[] rows) =>
    [
        .. from row in rows
           from words in row.Lines.Select(line => line.Split(' '))
           from field in words[1..]
           select $"{words[0]}.{field}",
    ];
}
