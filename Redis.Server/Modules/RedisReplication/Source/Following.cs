using System.Globalization;
using System.Text;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The cluster as a replica of a Redis: which one, how far, and its data as they come, all by entries of the log. So
/// every node knows where to go on, and nothing is applied twice. Application's turn, but for the properties.
/// </summary>
internal sealed class Following(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-source";

    private readonly SourceCommands _commands = new(context);
    private readonly DataReplacement _replacement = context.Replacement;
    private volatile FollowedSource? _source;

    /// <summary>What is followed; null: nothing, the cluster's clients write. Any thread.</summary>
    public FollowedSource? Source
    {
        get => _source;
        private set
        {
            context.IsCopy = value is not null;
            bool isAnother = _source?.Number != value?.Number || _source?.Refusal != value?.Refusal;
            _source = value;
            if (isAnother)
                Changed?.Invoke();
        }
    }

    /// <summary>Told that another server is followed, or none, or one no further. Application's turn.</summary>
    public event Action? Changed;

    /// <summary>REPLICAOF host port.</summary>
    public void Follow(string host, int port)
    {
        _replacement.DropCopy();
        context.Waiting.UnblockAll();
        Source = new FollowedSource(context.Entry.Index, host, port);
    }

    /// <summary>REPLICAOF NO ONE: the data are the cluster's own from here on.</summary>
    public void End()
    {
        _replacement.DropCopy();
        Source = null;
    }

    /// <summary>Whether applying the step takes microseconds.</summary>
    public bool IsQuick(ReadOnlySpan<byte> payload) => SourcePayload.StepOf(payload) switch
    {
        SourceStep.CopyPiece => _replacement.Copy is not { IsFull: true },
        SourceStep.Commands => payload.Length < 4 * 1024,
        SourceStep.CopyEnds => false,
        _ => true,
    };

    /// <summary>Applies a step (<see cref="SourcePayload"/>).</summary>
    public void Apply(ReadOnlySpan<byte> payload)
    {
        (long number, long offset) = SourcePayload.PlaceOf(payload);
        if (_source is not { Refusal: "" } source || source.Number != number)
            return; // it was on its way when the source was given up

        ReadOnlySpan<byte> bytes = payload[SourcePayload.HeaderSize..];
        switch (SourcePayload.StepOf(payload))
        {
            case SourceStep.CopyBegins:
                _replacement.BeginCopy();
                break;
            case SourceStep.CopyPiece:
                _replacement.Copy?.Add(bytes);
                break;
            case SourceStep.CopyBreaksOff:
                _replacement.DropCopy();
                break;
            case SourceStep.CopyEnds when _replacement.Copy is { } copy:
                string? refusal = _replacement.Adopt(copy);
                _replacement.DropCopy();
                Source = refusal is null
                    ? source with { History = Encoding.ASCII.GetString(bytes), Offset = offset, Database = 0 }
                    : source with { Refusal = refusal };
                break;
            case SourceStep.Commands when offset == source.Offset:
                Source = _commands.Run(source, bytes);
                break;
            case SourceStep.Renamed:
                Source = source with { History = Encoding.ASCII.GetString(bytes) };
                break;
            case SourceStep.LeadsBack:
                End();
                break;
            case SourceStep.Refused:
                _replacement.DropCopy();
                Source = source with { Refusal = ByteText.Of(bytes) };
                break;
        }
    }

    public void Save(RdbExtras extras)
    {
        if (_source is { } source)
        {
            string numbers = string.Create(
                CultureInfo.InvariantCulture,
                $"{source.Number} {source.Port} {source.Offset} {source.Database} {source.History}");
            extras.Add(Field, ByteText.Bytes($"{numbers}\n{source.Host}\n{source.Refusal}"));
        }
    }

    public void Restore(RdbExtras extras)
    {
        _replacement.DropCopy();
        Source = extras.Find(Field) is { } bytes ? Read(ByteText.Of(bytes)) : null;
    }

    private static FollowedSource Read(string text)
    {
        return text.Split('\n', 3) is [var numbers, var host, var refusal]
            && numbers.Split(' ') is [var number, var port, var offset, var database, var history]
            ? new FollowedSource(Parse(number), host, (int)Parse(port))
            {
                Offset = Parse(offset),
                Database = (int)Parse(database),
                History = history,
                Refusal = refusal,
            }
            : throw new FormatException($"'{text}' does not say what the cluster follows");

        static long Parse(string number) => long.Parse(number, NumberStyles.None, CultureInfo.InvariantCulture);
    }
}
