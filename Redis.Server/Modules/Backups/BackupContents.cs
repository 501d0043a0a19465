using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Redis.Server.Modules.Backups;

/// <summary>A shard group in a backup.</summary>
/// <param name="Id">The group's cluster id.</param>
/// <param name="Slots">Its slot ranges, as CLUSTER NODES writes them: 0-8191, 9000.</param>
/// <param name="Size">The size of its RDB file.</param>
internal sealed record BackedUpGroup(string Id, IReadOnlyList<string> Slots, long Size)
{
    /// <summary>Slots that were migrating to this group, which therefore has some of their keys.</summary>
    public IReadOnlyList<string> Arriving { get; init; } = [];

    /// <summary>The first characters of the id, for use in messages and file names.</summary>
    public string ShortId => Id[..BackupName.ShortIdLength];

    /// <summary>The owned and the importing slots.</summary>
    /// <exception cref="FormatException">A range is malformed.</exception>
    public IReadOnlyList<SlotRange> Ranges() =>
        [.. SlotText.ParseRanges(Slots, SlotRole.Stable), .. SlotText.ParseRanges(Arriving, SlotRole.Importing)];

    /// <summary>The name of its RDB file in the archive.</summary>
    public string FileName => $"{Id}.rdb";
}

/// <summary>
/// The manifest of a backup archive. It is the first file in the archive, so that a reader can detect missing files.
/// </summary>
/// <param name="Time">When the backup was started.</param>
/// <param name="Groups">The groups, in the order of their files.</param>
internal sealed record BackupContents(DateTimeOffset Time, IReadOnlyList<BackedUpGroup> Groups)
{
    public const string FileName = "backup.json";

    // A reader rejects a format number that it does not know.
    private const int Format = 1;
    private const int FormatWithMigrations = 2;

    private static readonly JsonSerializerOptions Indented = new() { WriteIndented = true };

    /// <summary>Whether the archive ends with a hash of all its bytes. Backups of release 0.2.0 do not.</summary>
    public bool HasHash { get; private init; } = true;

    /// <summary>The total size of the RDB files.</summary>
    public long Size => Groups.Sum(group => group.Size);

    public string TimeText => Time.UtcDateTime.ToString("yyyy-MM-dd HH:mm:ss 'UTC'", CultureInfo.InvariantCulture);

    public byte[] ToJson()
    {
        JsonArray groups = new([.. Groups.Select(group => (JsonNode)new JsonObject
        {
            ["id"] = group.Id,
            ["slots"] = string.Join(' ', group.Slots),
            ["arriving"] = string.Join(' ', group.Arriving),
            ["file"] = group.FileName,
            ["size"] = group.Size,
        })]);
        JsonObject all = new()
        {
            ["format"] = Groups.Any(group => group.Arriving.Count > 0) ? FormatWithMigrations : Format,
            ["time"] = Time.ToString("O", CultureInfo.InvariantCulture),
            ["checksum"] = "sha256",
            ["groups"] = groups,
        };
        return System.Text.Encoding.UTF8.GetBytes(all.ToJsonString(Indented));
    }

    /// <exception cref="InvalidDataException">The manifest is malformed, or of a later format.</exception>
    public static BackupContents Parse(ReadOnlySpan<byte> json)
    {
        try
        {
            // A missing field causes a NullReferenceException, which is reported like any other damage.
            JsonNode all = JsonNode.Parse(json)!;
            if (all["format"]!.GetValue<int>() is not (Format or FormatWithMigrations))
                throw new InvalidDataException("a later version wrote this backup: restore it with that one");

            BackupContents contents = new(
                DateTimeOffset.Parse(all["time"]!.GetValue<string>(), CultureInfo.InvariantCulture),
                [.. all["groups"]!.AsArray().Select(group => ParseGroup(group!))])
            {
                HasHash = all["checksum"] is not null,
            };
            if (contents.Groups is [] || contents.Groups.Any(group => group.Id.Length != ShardGroup.IdLength))
                throw new FormatException("it does not name its groups");

            _ = contents.Plan(); // throws if the slot ranges are invalid
            return contents;
        }
        catch (Exception exception) when (exception is JsonException or NullReferenceException or FormatException
            or InvalidOperationException or ArgumentException or OverflowException)
        {
            throw new InvalidDataException($"its {FileName} cannot be read: {exception.Message}", exception);
        }

        static BackedUpGroup ParseGroup(JsonNode group) =>
            new(group["id"]!.GetValue<string>(), Words(group["slots"]!), group["size"]!.GetValue<long>())
            {
                Arriving = group["arriving"] is { } arriving ? Words(arriving) : [],
            };

        static string[] Words(JsonNode text) =>
            text.GetValue<string>().Split(' ', StringSplitOptions.RemoveEmptyEntries);
    }

    /// <summary>The owner and the migration target of each slot.</summary>
    /// <exception cref="FormatException">A range is malformed, or two groups own the same slot.</exception>
    public SlotPlan Plan() => new([.. Groups.Select(group => new ShardGroup(group.Id, group.Ranges(), []))]);
}
