namespace Redis.Server.Frontend.Configuration;

/// <summary>Suggests the intended name for a misspelled one ("Did you mean ...?").</summary>
internal static class NameSuggestion
{
    private const string Prefix = "raft.";

    /// <summary>Returns the closest name, or null if none is close enough.</summary>
    public static string? Find(string typed, IEnumerable<string> names)
    {
        string wanted = typed.ToLowerInvariant().Replace('_', '-');

        // A name that lacks only its "raft." prefix counts as an exact match.
        (string? name, int distance) = names
            .Select(name => (Name: name, Distance: name == Prefix + wanted ? 0 : EditDistance(wanted, name)))
            .MinBy(guess => guess.Distance);

        // Allow one edit per three characters, and two edits at most.
        return distance <= Math.Min(2, typed.Length / 3) ? name : null;
    }

    /// <summary>
    /// The edit distance: the number of insertions, deletions, substitutions and adjacent transpositions.
    /// </summary>
    private static int EditDistance(string one, string other)
    {
        int[,] distance = new int[one.Length + 1, other.Length + 1];
        for (int i = 0; i <= one.Length; i++)
        {
            for (int j = 0; j <= other.Length; j++)
            {
                if (i == 0 || j == 0)
                {
                    distance[i, j] = i + j;
                    continue;
                }

                bool isSame = one[i - 1] == other[j - 1];
                int least = Math.Min(distance[i - 1, j - 1] + (isSame ? 0 : 1),
                    Math.Min(distance[i - 1, j], distance[i, j - 1]) + 1);
                bool isSwapped = i > 1 && j > 1 && one[i - 1] == other[j - 2] && one[i - 2] == other[j - 1];
                distance[i, j] = isSwapped ? Math.Min(least, distance[i - 2, j - 2] + 1) : least;
            }
        }

        return distance[one.Length, other.Length];
    }
}
