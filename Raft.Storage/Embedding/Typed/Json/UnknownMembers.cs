using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Typed;

/// <summary>Gets the members for which System.Text.Json finds no property, and refuses those with data.</summary>
internal sealed class UnknownMembers(Type holder) : Dictionary<string, JsonElement>, IDictionary<string, JsonElement>
{
    JsonElement IDictionary<string, JsonElement>.this[string key]
    {
        get => this[key];
        set
        {
            if (value.GetRawText() is not ("null" or "0" or "false" or "\"\"" or "[]" or "{}"))
                throw new JsonException($"The data has a member '{key}', which {holder.DisplayName()} lacks.");
        }
    }

    /// <summary>
    /// Gives a contract an extension-data property, into which the serializer puts all unknown members. The setter
    /// above checks them and keeps nothing, so one instance serves all objects. That needs reflection; without it,
    /// even empty unknown members are refused. A type's own setting for unmapped members stays in force.
    /// </summary>
    [UnconditionalSuppressMessage("Trimming", "IL2026", Justification = "Trimming turns the feature switch off.")]
    public static void RefuseData(JsonTypeInfo json)
    {
        if (RuntimeFeature.IsDynamicCodeSupported && JsonSerializer.IsReflectionEnabledByDefault
            && json.UnmappedMemberHandling is null
            && json.Options.UnmappedMemberHandling == JsonUnmappedMemberHandling.Skip)
        {
            UnknownMembers members = new(json.Type);
            JsonPropertyInfo rest = json.CreateJsonPropertyInfo(typeof(IDictionary<string, JsonElement>), "#");
            (rest.IsExtensionData, rest.Get, rest.Set) = (true, _ => members, (_, _) => { });
            json.Properties.Add(rest);
        }
        else
        {
            json.UnmappedMemberHandling ??= JsonUnmappedMemberHandling.Disallow;
        }
    }
}
