using System.Globalization;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>One line of a <see cref="ServerSchedule"/>: a verb, its words, and for <c>send</c> the requests.</summary>
internal sealed record ServerStep(string Verb, params string[] Words)
{
    private const string Separator = "\t";

    public Request[] Requests { get; init; } = [];

    public static ServerStep Parse(string line)
    {
        string[] parts = line.Split(Separator);
        string[] words = parts[0].Split(' ', StringSplitOptions.RemoveEmptyEntries);
        return new ServerStep(words[0], words[1..]) { Requests = [.. parts[1..].Select(Request.Parse)] };
    }

    public override string ToString() =>
        string.Join(Separator, [string.Join(' ', [Verb, .. Words]), .. Requests.Select(request => request.ToString())]);
}

/// <summary>
/// Everything that clients and faults do in one generated run. As text it has one step a line, and tabs before
/// requests.
/// </summary>
/// <param name="Seed">Decides the cluster's settings and all latencies.</param>
/// <param name="Steps">In their order.</param>
internal sealed record ServerSchedule(int Seed, IReadOnlyList<ServerStep> Steps)
{
    /// <summary>They follow the seed in the first line.</summary>
    public Features Features { get; init; }

    public static ServerSchedule Parse(string text)
    {
        ServerStep[] steps =
            [.. text.Split(['\r', '\n'], StringSplitOptions.RemoveEmptyEntries).Select(ServerStep.Parse)];
        return steps is [{ Verb: "seed", Words: [string seed, .. string[] features] }, .. ServerStep[] rest]
            ? new ServerSchedule(int.Parse(seed, CultureInfo.InvariantCulture), rest)
            {
                Features = features.Length == 0 ? Features.None : Enum.Parse<Features>(string.Concat(features)),
            }
            : throw new FormatException("A schedule begins with: seed NUMBER");
    }

    /// <summary>
    /// A shorter schedule for which <paramref name="fails"/> still holds, by removing features and ever smaller parts.
    /// </summary>
    public ServerSchedule Shrink(Func<ServerSchedule, bool> fails, int maxRuns)
    {
        ServerSchedule best = this;
        foreach (Features feature in Swarm.Each.Where(feature => Features.HasFlag(feature)))
        {
            ServerSchedule plainer = best with { Features = best.Features & ~feature };
            best = maxRuns-- > 0 && fails(plainer) ? plainer : best;
        }

        for (int size = Math.Max(1, Steps.Count / 2); maxRuns > 0; size = (size + 1) / 2)
        {
            int before = best.Steps.Count;
            for (int end = before; end > 0 && maxRuns-- > 0; end -= size)
            {
                ServerSchedule shorter = best.Without(Math.Max(0, end - size), Math.Min(end, best.Steps.Count));
                best = fails(shorter) ? shorter : best;
            }

            if (size == 1 && best.Steps.Count == before)
                break;
        }

        return best;
    }

    /// <summary>
    /// Smaller schedules for FsCheck: fewer features, then fewer steps. <see cref="Shrink"/> is more thorough.
    /// </summary>
    public IEnumerable<ServerSchedule> Shorter()
    {
        const int mostParts = 16;
        Features[] used = [.. Swarm.Each.Where(feature => Features.HasFlag(feature))];
        foreach (Features[] fewer in ScheduleProperty.Shorten(used).Take(6))
            yield return this with { Features = fewer.Aggregate(Features.None, (all, one) => all | one) };

        for (int size = Steps.Count / 2; size > Steps.Count / mostParts; size /= 2)
        {
            for (int end = Steps.Count; end >= size; end -= size)
                yield return Without(end - size, end);
        }
    }

    public override string ToString() =>
        string.Join('\n', [$"seed {Seed} {Features}", .. Steps.Select(step => step.ToString())]);

    private ServerSchedule Without(int start, int end) =>
        this with { Steps = [.. Steps.Take(start), .. Steps.Skip(end)] };
}
